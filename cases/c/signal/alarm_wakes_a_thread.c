//@ expect: none
// All threads wait until an alarm's handler posts a semaphore. That is no deadlock.
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <unistd.h>

sem_t expired;

static void post(int signal) { sem_post(&expired); }

static void *wait_for_it(void *arg) {
    while (sem_wait(&expired)) {}
    return arg;
}

int main(void) {
    pthread_t t;
    sem_init(&expired, 0, 0);
    signal(SIGALRM, post);
    alarm(2);
    pthread_create(&t, 0, wait_for_it, 0);
    // The handler is to run in the thread that waits.
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, 0);
    return pthread_join(t, 0);
}
