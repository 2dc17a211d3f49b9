//@ expect: harmful(assert)
// As in SPLASH-2's kernels: the master takes the last barrier for the end of the workers.
#include <assert.h>
#include <pthread.h>
#include <unistd.h>

pthread_barrier_t barrier;
int finished;

static void *worker(void *arg) {
    pthread_barrier_wait(&barrier);
    finished = 1; // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_barrier_init(&barrier, 0, 2);
    pthread_create(&t, 0, worker, 0);
    pthread_barrier_wait(&barrier);
    usleep(10000);
    assert(finished); // RACE!(a)
    return pthread_join(t, 0);
}
