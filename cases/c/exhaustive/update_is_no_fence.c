//@ expect: order
//@ effort: exhaustive
// Each thread's first update of its flag looks like a fence on a dummy variable, but the other thread reads that flag.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

static atomic_int flags[2];
int seen[2];

static void *enter(void *side) {
    long own = side != NULL;
    atomic_fetch_add(&flags[own], 1);
    seen[own] = atomic_load_explicit(&flags[1 - own], memory_order_relaxed);
    return NULL;
}

int main(void) {
    pthread_t other;
    pthread_create(&other, NULL, enter, &other);
    enter(NULL);
    pthread_join(other, NULL);
    assert(seen[0] || seen[1]);
}
