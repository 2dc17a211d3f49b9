//@ expect: none
//@ stages: scan
// What a thread keeps in a thread-local variable, or under a key, is there when it looks again.
#include <pthread.h>

__thread int careful;
pthread_key_t key;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int first, second;

static void *worker(void *arg) {
    careful = 1;
    if (careful)
        pthread_mutex_lock(&lock);
    first++;
    if (careful)
        pthread_mutex_unlock(&lock);
    pthread_setspecific(key, &lock);
    pthread_mutex_lock(pthread_getspecific(key));
    second++;
    pthread_mutex_unlock(pthread_getspecific(key));
    return arg;
}

int main(void) {
    pthread_t t, u;
    pthread_key_create(&key, 0);
    pthread_create(&t, 0, worker, 0);
    pthread_create(&u, 0, worker, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return 0;
}
