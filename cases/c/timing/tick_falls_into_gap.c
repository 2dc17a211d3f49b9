//@ expect: atomicity
// A flusher reads and clears a counter in two critical sections. The check follows the join, so it assumes nothing about time.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int pending, flushed;
static atomic_int stop;

static void *flush(void *unused) {
    while (!stop) {
        usleep(100000);
        pthread_mutex_lock(&lock);
        int taken = pending;
        pthread_mutex_unlock(&lock);
        flushed += taken;
        pthread_mutex_lock(&lock);
        pending = 0;
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

int main(void) {
    pthread_t flusher;
    pthread_create(&flusher, NULL, flush, NULL);
    for (int i = 0; i < 3; i++) {
        pthread_mutex_lock(&lock);
        pending++;
        pthread_mutex_unlock(&lock);
        usleep(70000);
    }
    stop = 1;
    pthread_join(flusher, NULL);
    assert(flushed + pending == 3);
}
