//@ expect: real
//@ stages: hunt scan
// Each thread has its own of a thread-local variable, until it gives the address away.
#include <pthread.h>

__thread int mine, lent;

static void *worker(void *arg) {
    mine++;
    *(int *)arg = 1; // RACE!(a)
    return 0;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, worker, &lent);
    mine++;
    lent = 2; // RACE!(a)
    pthread_join(t, 0);
    return mine + lent < 0;
}
