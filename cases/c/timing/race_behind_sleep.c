//@ expect: harmful(assert)
// A sleep orders nothing, so this is a race and keeps its verdict.
#include <assert.h>
#include <pthread.h>
#include <unistd.h>

int result;

static void *work(void *unused) {
    result = 42; // RACE!(a)
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    usleep(200 * 1000);
    assert(result == 42); // RACE!(a)
    pthread_join(worker, NULL);
}
