//@ expect: lost-wakeup
// The harness's alarm has a handler, which reports a timeout and exits.
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
pthread_cond_t ready = PTHREAD_COND_INITIALIZER;

static void time_out(int signal) { _exit(signal); }

static void *notify(void *arg) {
    usleep(5000);
    pthread_cond_signal(&ready);
    return arg;
}

int main(void) {
    pthread_t t;
    signal(SIGALRM, time_out);
    alarm(30);
    pthread_create(&t, 0, notify, 0);
    pthread_mutex_lock(&lock);
    pthread_cond_wait(&ready, &lock); // RACE!(wait)
    pthread_mutex_unlock(&lock);
    return pthread_join(t, 0);
}
