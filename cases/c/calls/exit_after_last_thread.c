//@ expect: none
// The main thread has left, so the exit handlers run only after all threads have ended.
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
static int count;

static void *work(void *arg) {
    pthread_mutex_lock(&m);
    count++;
    pthread_mutex_unlock(&m);
    return arg;
}

static void check(void) {
    assert(count == 2);
}

int main(void) {
    atexit(check);
    for (int i = 0; i < 2; i++) {
        pthread_t t;
        pthread_create(&t, 0, work, 0);
        pthread_detach(t);
    }
    pthread_exit(0);
}
