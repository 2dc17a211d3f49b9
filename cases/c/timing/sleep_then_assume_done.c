//@ expect: timing(50)
// The test sleeps 50 ms and assumes that the worker has finished.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static atomic_int finished;

static void *work(void *unused) {
    atomic_store(&finished, 1);
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    usleep(50 * 1000);
    // This fails only if the worker stalls for more than 50 ms.
    assert(atomic_load(&finished));
    pthread_join(worker, NULL);
    return 0;
}
