//@ expect: none
// Two nested locks, always in the same order, in each of five rounds.
#include <assert.h>
#include <pthread.h>

static pthread_mutex_t outer = PTHREAD_MUTEX_INITIALIZER;
static pthread_mutex_t inner = PTHREAD_MUTEX_INITIALIZER;
static int steps;

static void *step(void *unused) {
    pthread_mutex_lock(&outer);
    pthread_mutex_lock(&inner);
    steps++;
    pthread_mutex_unlock(&inner);
    pthread_mutex_unlock(&outer);
    return unused;
}

int main(void) {
    // Each round starts a thread, so the main thread takes the locks at five different moments.
    for (int round = 0; round < 5; round++) {
        pthread_t worker;
        pthread_create(&worker, NULL, step, NULL);
        step(NULL);
        pthread_join(worker, NULL);
    }
    assert(steps == 10);
    return 0;
}
