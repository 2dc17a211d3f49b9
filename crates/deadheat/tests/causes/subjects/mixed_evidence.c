// Bugs whose races give misleading evidence about locks. The argument chooses one.
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#define APART __attribute__((noinline)) static

static pthread_mutex_t global_lock = PTHREAD_MUTEX_INITIALIZER, *heap_lock;
static int *first, *second, *_Atomic slot;
static atomic_int is_ready;
int width, sum;

// "helper": two callers of one helper each lack another lock.
APART void increment(int *counter) { ++*counter; }
APART void count_first(void) { increment(first); sum++; }
APART void count_second(void) { increment(second); sum++; }
APART void *reset(void *unused) {
    pthread_mutex_lock(&global_lock);
    *first = 0;
    pthread_mutex_unlock(&global_lock);
    pthread_mutex_lock(heap_lock);
    *second = 0;
    pthread_mutex_unlock(heap_lock);
    return unused;
}

// "lifetime": a block is freed too early, by a thread that happens to hold a lock.
APART void read_with_lock(void) {
    pthread_mutex_lock(heap_lock);
    sum += first[0];
    pthread_mutex_unlock(heap_lock);
}
APART void *use(void *unused) {
    read_with_lock();
    sum += first[1];
    return unused;
}

// "ordering": one store that does not release causes a race and a crash.
APART void *consume(void *unused) {
    while (!atomic_load_explicit(&is_ready, memory_order_acquire)) {}
    sum = width;
    sum += *atomic_load_explicit(&slot, memory_order_relaxed);
    return unused;
}

int main(int argc, char **argv) {
    pthread_t thread;
    first = calloc(2, sizeof *first);
    second = calloc(2, sizeof *second);
    heap_lock = malloc(sizeof *heap_lock);
    pthread_mutex_init(heap_lock, 0);
    if (!strcmp(argv[1], "helper")) {
        pthread_create(&thread, 0, reset, 0);
        count_first();
        count_second();
    } else if (!strcmp(argv[1], "lifetime")) {
        pthread_create(&thread, 0, use, 0);
        pthread_mutex_lock(&global_lock);
        free(first);
        pthread_mutex_unlock(&global_lock);
    } else {
        pthread_create(&thread, 0, consume, 0);
        width = 3;
        atomic_store_explicit(&slot, first, memory_order_relaxed);
        atomic_store_explicit(&is_ready, 1, memory_order_relaxed);
    }
    pthread_join(thread, 0);
}
