//@ expect: timing(50)
// The check follows the join, but only the sleep makes sure that the ticker has had its rounds.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_int stop;
static int ticks;

static void *tick(void *unused) {
    while (!stop) {
        pthread_mutex_lock(&lock);
        ticks++;
        pthread_mutex_unlock(&lock);
        usleep(50000);
    }
    return unused;
}

int main(void) {
    pthread_t ticker;
    pthread_create(&ticker, 0, tick, 0);
    usleep(100000);
    stop = 1;
    pthread_join(ticker, 0);
    assert(ticks >= 2);
}
