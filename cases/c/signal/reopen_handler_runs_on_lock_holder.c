//@ expect: deadlock
// A SIGHUP handler takes the journal's lock. While the main thread is inside it, the kernel gives a second SIGHUP to the copying
// thread, which may hold that lock.
#include <pthread.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

static pthread_mutex_t journal = PTHREAD_MUTEX_INITIALIZER;
static int generation, copied, channel[2];

static void reopen(int number) {
    pthread_mutex_lock(&journal);
    generation++;
    pthread_mutex_unlock(&journal);
}

static void *copy(void *unused) {
    char byte;
    while (read(channel[0], &byte, 1) == 1) {
        pthread_mutex_lock(&journal);
        copied += generation;
        pthread_mutex_unlock(&journal);
    }
    return 0;
}

int main(void) {
    signal(SIGHUP, reopen);
    pipe(channel);
    pid_t parent = getpid(), child = fork();
    if (child < 0) return 2;
    if (child == 0) {
        for (int i = 0; i < 3; i++) {
            write(channel[1], "x", 1);
            kill(parent, SIGHUP);
        }
        _exit(0);
    }
    close(channel[1]);
    pthread_t copier;
    pthread_create(&copier, 0, copy, 0);
    waitpid(child, 0, 0);
    pthread_join(copier, 0);
}
