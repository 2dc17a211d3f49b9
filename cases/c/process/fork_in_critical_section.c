//@ expect: deadlock
//@ levels: O1 the lock is taken alike at each
// A thread takes a lock once in 200 appends. A fork at that moment leaves the child waiting for it for ever.
#include <pthread.h>
#include <stdatomic.h>
#include <sys/wait.h>
#include <unistd.h>

static pthread_mutex_t compaction = PTHREAD_MUTEX_INITIALIZER;
static atomic_int appended;
int generations;

static void *append(void *unused) {
    for (int i = 0; i < 200; i++) {
        if (atomic_fetch_add(&appended, 1) == 150) {
            pthread_mutex_lock(&compaction);
            generations++;
            pthread_mutex_unlock(&compaction);
        }
    }
    return unused;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, append, 0);
    pid_t child = fork();
    if (child == 0) {
        pthread_mutex_lock(&compaction);
        _exit(0);
    }
    pthread_join(thread, 0);
    waitpid(child, 0, 0);
}
