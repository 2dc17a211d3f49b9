//@ expect: none
//@ levels: O1 where a signal goes is the same at each
// The signal of a profiling timer comes to the thread that computes, not to the first one, which waits.
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/time.h>

_Thread_local atomic_int samples;

static void sample(int signal) {
    samples++;
}

static void *work(void *arg) {
    while (samples < 2) {
    }
    return arg;
}

int main(void) {
    signal(SIGPROF, sample);
    setitimer(ITIMER_PROF, &(struct itimerval){{0, 1000}, {0, 1000}}, 0);
    pthread_t t;
    pthread_create(&t, 0, work, 0);
    return pthread_join(t, 0);
}
