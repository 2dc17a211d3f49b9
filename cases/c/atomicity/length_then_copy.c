//@ expect: atomicity
// Java's StringBuffer: the text is emptied and filled again by the older thread; the newer one asks for its length, then copies.
#include <assert.h>
#include <pthread.h>

pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int length = 3;

static void *replace(void *arg) {
    pthread_mutex_lock(&lock);
    length = 0;
    pthread_mutex_unlock(&lock);
    pthread_mutex_lock(&lock);
    length = 3;
    pthread_mutex_unlock(&lock);
    return arg;
}

static void *copy(void *arg) {
    pthread_mutex_lock(&lock);
    int wanted = length;
    pthread_mutex_unlock(&lock);
    pthread_mutex_lock(&lock);
    assert(wanted <= length);
    pthread_mutex_unlock(&lock);
    return arg;
}

int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, replace, 0);
    pthread_create(&u, 0, copy, 0);
    return pthread_join(t, 0) || pthread_join(u, 0);
}
