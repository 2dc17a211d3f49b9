// A pointer is published with release, and taken with a relaxed load.
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

struct job {
    int id, size;
};
static _Atomic(struct job *) slot;

static void *produce(void *unused) {
    struct job *job = malloc(sizeof *job);
    job->size = 4;
    atomic_store_explicit(&slot, job, memory_order_release);
    return unused;
}

int main(void) {
    pthread_t producer;
    pthread_create(&producer, 0, produce, 0);
    struct job *job = 0;
    while (!job) job = atomic_load_explicit(&slot, memory_order_relaxed);
    int size = job->size;
    pthread_join(producer, 0);
    return size != 4;
}
