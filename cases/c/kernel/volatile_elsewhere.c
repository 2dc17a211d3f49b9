//@ expect: real
//@ stages: hunt scan
// Outside of the Linux kernel a volatile access is one like any other.
#include <pthread.h>

volatile int flag;

static void *worker(void *arg) {
    flag = 1; // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, worker, 0);
    int seen = flag; // RACE!(a)
    pthread_join(t, 0);
    return seen > 1;
}
