//@ expect: lost-wakeup
// A lost wake-up that a timeout hides: close signals before the dialler waits, the dialler does not test the flag first, and close
// takes the whole 30 s.
#include <pthread.h>
#include <time.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static int closed, attempts;

static void *dial(void *unused) {
    pthread_mutex_lock(&lock);
    do {
        attempts++;
        struct timespec retry;
        clock_gettime(CLOCK_REALTIME, &retry);
        retry.tv_sec += 30;
        pthread_cond_timedwait(&changed, &lock, &retry);
    } while (!closed);
    pthread_mutex_unlock(&lock);
    return 0;
}

int main(void) {
    pthread_t dialler;
    pthread_create(&dialler, 0, dial, 0);
    pthread_mutex_lock(&lock);
    closed = 1;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
    pthread_join(dialler, 0);
}
