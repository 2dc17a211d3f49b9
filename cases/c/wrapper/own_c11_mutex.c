//@ expect: real
// The program brings its own C11 mutex, as users of TinyCThread do. It orders `count`, and a race that can never meet is still proven.
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

__attribute__((noinline)) int mtx_lock(pthread_mutex_t *mutex) { return pthread_mutex_lock(mutex); }
__attribute__((noinline)) int mtx_unlock(pthread_mutex_t *mutex) { return pthread_mutex_unlock(mutex); }

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_int ready;
int count, value;

static void add(void) {
    mtx_lock(&lock);
    count++;
    mtx_unlock(&lock);
}

static void *produce(void *unused) {
    add();
    value = 1; // RACE!(a)
    atomic_store_explicit(&ready, 1, memory_order_relaxed);
    return unused;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, produce, NULL);
    add();
    while (!atomic_load_explicit(&ready, memory_order_relaxed)) sched_yield();
    value = 2; // RACE!(a)
    return pthread_join(thread, NULL);
}
