//@ expect: none
// If the reader finds the table stale, it rebuilds it. That run has thousands of times the steps of the others, and ends.
#include <pthread.h>
#include <stdatomic.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_int is_stale;
long entries;

static void *read_table(void *unused) {
    for (int left = is_stale ? 30000 : 1; left > 0; left--) {
        pthread_mutex_lock(&lock);
        entries++;
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

int main(void) {
    pthread_t reader;
    pthread_create(&reader, 0, read_table, 0);
    is_stale = 1;
    is_stale = 0;
    pthread_join(reader, 0);
}
