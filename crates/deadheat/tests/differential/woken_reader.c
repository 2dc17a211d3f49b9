// The worker natively reads the stamp long before main has computed it. If main takes the lock first, that orders the accesses.
#include <pthread.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int ends[2];
static __thread volatile int sink;
int events, stamp;

static void count_event(void) {
    pthread_mutex_lock(&lock);
    events++;
    pthread_mutex_unlock(&lock);
}

static void *serve(void *unused) {
    char byte;
    sink = read(ends[0], &byte, 1);
    count_event();
    sink = stamp;
    return unused;
}

int main(void) {
    pthread_t worker;
    sink = pipe(ends);
    pthread_create(&worker, NULL, serve, NULL);
    usleep(20000);
    sink = write(ends[1], "x", 1);
    stamp = 1;
    count_event();
    pthread_join(worker, NULL);
}
