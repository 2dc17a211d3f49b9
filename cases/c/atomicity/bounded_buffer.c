//@ expect: atomicity
// A buffer as in Inspect's programs, whose consumers let go of the mutex between their wait and their taking.
#include <assert.h>
#include <pthread.h>

pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
pthread_cond_t filled = PTHREAD_COND_INITIALIZER;
int items = 1;

static void *consume(void *arg) {
    pthread_mutex_lock(&lock);
    while (items == 0)
        pthread_cond_wait(&filled, &lock);
    pthread_mutex_unlock(&lock);
    pthread_mutex_lock(&lock);
    assert(items-- > 0);
    pthread_mutex_unlock(&lock);
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, consume, 0);
    pthread_t u;
    pthread_create(&u, 0, consume, 0);
    pthread_mutex_lock(&lock);
    items++;
    pthread_cond_broadcast(&filled);
    pthread_mutex_unlock(&lock);
    return pthread_join(t, 0) || pthread_join(u, 0);
}
