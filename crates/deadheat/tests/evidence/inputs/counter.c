// With -DSPLIT, an update can be lost.
#include <pthread.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int total;

static void *add(void *unused) {
    pthread_mutex_lock(&lock);
    int seen = total;
#ifdef SPLIT
    pthread_mutex_unlock(&lock);
    pthread_mutex_lock(&lock);
#endif
    total = seen + 1;
    pthread_mutex_unlock(&lock);
    return unused;
}

int add_twice(void) {
    pthread_t a, b;
    pthread_create(&a, 0, add, 0);
    pthread_create(&b, 0, add, 0);
    pthread_join(a, 0);
    pthread_join(b, 0);
    return total;
}
