//@ expect: hang
// The worker clears the stop flag when it starts, so an early stop is lost and it counts for ever.
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_int stop;
long rounds;

static void *work(void *unused) {
    stop = 0;
    while (!stop) {
        pthread_mutex_lock(&lock);
        rounds++;
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    usleep(1000);
    stop = 1;
    pthread_join(worker, NULL);
}
