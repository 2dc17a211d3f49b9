// `take` lacks the lock. So it races, and its signal can come between the producer's test and its wait.
#include <pthread.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t has_room = PTHREAD_COND_INITIALIZER;
int items = 1;

static void *put(void *unused) {
    pthread_mutex_lock(&lock);
    while (items > 0)
        pthread_cond_wait(&has_room, &lock);
    pthread_mutex_unlock(&lock);
    return unused;
}

__attribute__((noinline)) static void take(void) {
    items--;
    pthread_cond_signal(&has_room);
}

int main(void) {
    pthread_t producer;
    pthread_create(&producer, 0, put, 0);
    take();
    pthread_join(producer, 0);
}
