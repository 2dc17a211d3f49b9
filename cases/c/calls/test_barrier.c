//@ expect: none
//@ levels: O1 what the calls do is the same at each
// The barrier of ThreadSanitizer's tests, passed many times with nothing else in between. That is no hang.
#include <pthread.h>

void __tsan_testonly_barrier_init(unsigned *barrier, unsigned count);
void __tsan_testonly_barrier_wait(unsigned *barrier);

unsigned barrier;

static void *rounds(void *arg) {
    for (int i = 0; i < 2000; i++)
        __tsan_testonly_barrier_wait(&barrier);
    return arg;
}

int main(void) {
    pthread_t t;
    __tsan_testonly_barrier_init(&barrier, 2);
    pthread_create(&t, 0, rounds, 0);
    rounds(0);
    pthread_join(t, 0);
    return 0;
}
