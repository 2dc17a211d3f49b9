// A callback pointer is tested and then called.
// The decisive store comes after a preemption of its own thread.
#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
typedef void (*callback)(void);
static atomic_int calls;
static void count(void) { atomic_fetch_add(&calls, 1); }
static _Atomic(callback) hook = count;

static void *worker(void *unused) {
    (void)unused;
    if (atomic_load(&hook)) {
        callback f = atomic_load(&hook);
        f();
        atomic_fetch_add(&calls, 1);
    }
    return NULL;
}
int main(void) {
    pthread_t t;
    pthread_create(&t, NULL, worker, NULL);
    atomic_store(&hook, NULL);
    pthread_join(t, NULL);
    return 0;
}
