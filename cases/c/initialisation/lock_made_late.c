//@ expect: real
//@ stages: hunt scan
// A condition that is initialised while a thread may use it; one that is initialised before, and destroyed after, is in order.
#include <pthread.h>

pthread_cond_t early, late;

static void *worker(void *arg) {
    pthread_cond_signal(&early);
    pthread_cond_signal(&late); // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_cond_init(&early, 0);
    pthread_create(&t, 0, worker, 0);
    pthread_cond_init(&late, 0); // RACE!(a)
    pthread_join(t, 0);
    return pthread_cond_destroy(&early);
}
