//@ expect: none
// A weak compare-exchange is retried.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_int state;

static void *start(void *unused) {
    int idle = 0;
    while (!atomic_compare_exchange_weak(&state, &idle, 1)) idle = 0;
    return unused;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, start, 0);
    (void)atomic_load(&state);
    pthread_join(t, 0);
    assert(state == 1);
}
