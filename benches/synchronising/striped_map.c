// Four threads insert, look up and remove random keys in a hash table with 256 mutexes.
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
enum { THREADS = 4, ROUNDS = 400000, BUCKETS = 4096, STRIPES = 256 };
struct node { struct node *next; unsigned key; long value; };
static struct node *buckets[BUCKETS];
static pthread_mutex_t stripes[STRIPES];
static void *work(void *seed) {
    unsigned state = (unsigned)(long)seed * 2654435761u + 1;
    for (int i = 0; i < ROUNDS; i++) {
        state = state * 1664525 + 1013904223;
        unsigned key = state >> 19, bucket = key % BUCKETS;
        pthread_mutex_lock(&stripes[bucket % STRIPES]);
        struct node **at = &buckets[bucket];
        while (*at && (*at)->key != key) at = &(*at)->next;
        struct node *found = *at;
        if (!found) {
            *at = malloc(sizeof **at);
            **at = (struct node){0, key, 0};
        } else if (++found->value == 8) {
            *at = found->next;
            free(found);
        }
        pthread_mutex_unlock(&stripes[bucket % STRIPES]);
    }
    return 0;
}
int main(void) {
    pthread_t t[THREADS];
    for (int i = 0; i < STRIPES; i++) pthread_mutex_init(&stripes[i], 0);
    for (long i = 0; i < THREADS; i++) pthread_create(&t[i], 0, work, (void *)i);
    for (int i = 0; i < THREADS; i++) pthread_join(t[i], 0);
    for (int i = 0; i < BUCKETS; i++) assert(!buckets[i] || buckets[i]->key % BUCKETS == i);
}
