// The worker is natively long done when main changes the limit. If main runs first, its second update of `jobs` orders the accesses.
#include <pthread.h>
#include <stdatomic.h>

static atomic_int jobs;
int limit = 1;
static volatile long sink;

static void *work(void *unused) {
    if (atomic_load(&jobs)) sink = limit;
    return unused;
}

int main(void) {
    pthread_t worker;
    volatile long sum = 0;
    jobs++;
    pthread_create(&worker, NULL, work, NULL);
    for (int n = 0; n < 100000; n++) sum += n;
    limit = 2;
    jobs++;
    pthread_join(worker, NULL);
}
