//@ expect: order
// A stall of 10 ms is common, so a program has to tolerate it.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static atomic_int done;

static void *work(void *unused) {
    atomic_store(&done, 1);
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    usleep(10 * 1000);
    assert(atomic_load(&done));
    pthread_join(worker, NULL);
}
