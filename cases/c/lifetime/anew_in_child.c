//@ expect: none
//@ incomplete: unproven-races
// A child begins anew with what threads of its parent were using: it writes to a copy of its own.
#include <pthread.h>
#include <sys/wait.h>
#include <unistd.h>

pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int jobs;

static void *worker(void *arg) {
    pthread_mutex_lock(&lock); // MAY(hunt:lock) before the fork
    jobs = 1; // MAY(hunt:jobs) before the fork
    pthread_mutex_unlock(&lock);
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, worker, 0);
    usleep(1000);
    if (fork() == 0) {
        pthread_mutex_init(&lock, 0); // MAY(hunt:lock) in the child
        jobs = 0; // MAY(hunt:jobs) in the child
        _exit(0);
    }
    wait(0);
    return pthread_join(t, 0);
}
