//@ expect: order
// A weak compare-exchange is tried only once.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_int state;

static void *start(void *unused) {
    int idle = 0;
    atomic_compare_exchange_weak(&state, &idle, 1);
    return unused;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, start, 0);
    (void)atomic_load(&state);
    pthread_join(t, 0);
    assert(state == 1);
}
