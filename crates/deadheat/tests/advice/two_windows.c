// Sales and refunds are both counted in two steps, so closing one window does not fix the program.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

static atomic_int sold, refunded;

static void *work(void *unused) {
    int before = atomic_load(&sold);
    atomic_store(&sold, before + 1);
#ifndef ONE_WINDOW
    before = atomic_load(&refunded);
    atomic_store(&refunded, before + 1);
#else
    refunded++;
#endif
    return unused;
}

int main(void) {
    pthread_t a, b;
    pthread_create(&a, 0, work, 0);
    pthread_create(&b, 0, work, 0);
    pthread_join(a, 0);
    pthread_join(b, 0);
    assert(sold + refunded == 4);
}
