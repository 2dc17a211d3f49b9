//@ expect: atomicity
//@ levels: O1 O2 the edges of unoptimised code merge
// The reader takes its reference after it has left the lock, so the table may be freed in between. Only its first lookup can meet the
// writer, and many other edges compete for the runs.
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#define FOUR(x) x x x x
#define COUNT FOUR(FOUR(FOUR(atomic_fetch_add(&operations, 1);)))

struct table {
    atomic_int references;
} *current;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
atomic_int operations;

static void release(struct table *table) {
    if (atomic_fetch_sub(&table->references, 1) == 1) free(table); // RACE!(a) CAN(hunt:b) the reader then releases the freed table
}

static void *replace(void *arg) {
    struct table *fresh = malloc(sizeof *fresh);
    atomic_init(&fresh->references, 1);
    COUNT
    pthread_mutex_lock(&lock);
    struct table *old = current;
    current = fresh;
    atomic_fetch_add(&fresh->references, 0);
    pthread_mutex_unlock(&lock);
    if (old) release(old);
    return arg;
}

int main(void) {
    pthread_t t;
    replace(0);
    pthread_create(&t, 0, replace, 0);
    for (int round = 0; round < 3; round++) {
        COUNT
        pthread_mutex_lock(&lock);
        struct table *table = current;
        pthread_mutex_unlock(&lock);
        atomic_fetch_add(&table->references, 1); // RACE!(a)
        release(table);
        usleep(1000);
    }
    return pthread_join(t, 0);
}
