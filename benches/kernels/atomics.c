/* Two threads walk a list with acquire loads, over and over, while one of them appends to it: the cost of an atomic load. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

enum { WALKS = 40000, WALKS_PER_NODE = 100 };

struct node {
    _Atomic(struct node *) next;
    atomic_int hits;
    int weight;
};

static struct node head = {.weight = 1};
static atomic_long latest;

static long walk(void) {
    long sum = 0;
    for (struct node *node = &head; node; node = atomic_load_explicit(&node->next, memory_order_acquire))
        sum += atomic_load_explicit(&node->hits, memory_order_relaxed) * node->weight;
    return sum;
}

static void *read_list(void *unused) {
    for (int i = 0; i < WALKS; i++) atomic_store_explicit(&latest, walk(), memory_order_relaxed);
    return unused;
}

int main(void) {
    pthread_t reader;
    pthread_create(&reader, NULL, read_list, NULL);
    struct node *tail = &head;
    for (int i = 1; i <= WALKS; i++) {
        atomic_fetch_add_explicit(&tail->hits, 1, memory_order_relaxed);
        if (i % WALKS_PER_NODE == 0) {
            struct node *node = calloc(1, sizeof *node);
            node->weight = 1; /* PAIR */
            atomic_store_explicit(&tail->next, node, memory_order_release);
            tail = node;
        }
        atomic_store_explicit(&latest, walk(), memory_order_relaxed);
    }
    pthread_join(reader, NULL);
    printf("%ld\n", walk());
    return 0;
}
