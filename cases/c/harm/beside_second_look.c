//@ expect: harmful(exit-status)
// Nobody reads `last`; the run fails if `ready` is set between two looks at it. With the writes of `last` the other way round it
// still does, as long as the setter keeps its turn between the looks.
#include <pthread.h>
#include <sched.h>

int last, changed;
volatile int ready;

__attribute__((noinline)) static void *sets(void *arg) {
    last = 1; // RACE!(a)
    ready = 1; // RACE!(b) RACE!(c)
    sched_yield();
    return arg;
}

__attribute__((noinline)) static void *looks(void *arg) {
    last = 2; // RACE!(a)
    int before = ready; // RACE!(b)
    sched_yield();
    changed = ready != before; // RACE!(c)
    return arg;
}

int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, sets, 0);
    pthread_create(&u, 0, looks, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return changed ? 5 : 0;
}
