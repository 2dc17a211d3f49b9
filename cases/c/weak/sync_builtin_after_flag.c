//@ expect: none
// A __sync builtin is a fence on both of its sides, so it does not come before the store that the flag announces.
#include <assert.h>
#include <pthread.h>

static int users = 7, is_open;

static void *enter(void *unused) {
    if (__atomic_load_n(&is_open, __ATOMIC_RELAXED))
        assert(__sync_fetch_and_add(&users, 1) == 0);
    return 0;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, enter, 0);
    __atomic_store_n(&users, 0, __ATOMIC_RELAXED);
    __atomic_store_n(&is_open, 1, __ATOMIC_RELEASE);
    return pthread_join(t, 0);
}
