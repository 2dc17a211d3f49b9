//@ expect: lost-wakeup
// Sleeper and waker both read an old flag, and nobody posts.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <semaphore.h>

static atomic_int work, asleep;
static sem_t bell;

static void *sleeper(void *unused) {
    atomic_store_explicit(&asleep, 1, memory_order_relaxed);
    if (!atomic_load_explicit(&work, memory_order_relaxed)) sem_wait(&bell);
    return unused;
}

static void wake(void) {
    atomic_store_explicit(&work, 1, memory_order_relaxed);
    atomic_thread_fence(memory_order_seq_cst);
    if (atomic_load_explicit(&asleep, memory_order_relaxed)) sem_post(&bell);
}

int main(void) {
    sem_init(&bell, 0, 0);
    pthread_t t;
    pthread_create(&t, 0, sleeper, 0);
    wake();
    pthread_join(t, 0);
}
