//@ expect: atomicity
// In one order the worker retries for long and then aborts. Only the run that tests for a hang lasts long enough to see that.
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
static atomic_int phase;
static void *worker(void *p) {
    if (atomic_load(&phase) == 1) {
        for (int tries = 0; tries < 50000; tries++) sched_yield();
        abort();
    }
    return p;
}
int main(void) { pthread_t t; pthread_create(&t, 0, worker, 0); atomic_store(&phase, 1); atomic_store(&phase, 2); pthread_join(t, 0); }
