//@ expect: atomicity
// A flusher loses an update in its gap. The check follows the join and only sets the exit status, so no stack says who has made it.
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
    return flushed + pending != 3;
}
