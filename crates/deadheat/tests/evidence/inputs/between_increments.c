// The first increment from zero looks like the acquisition of a lock, and the second like its release. The threads that follow
// make the test too large for the exhaustive search.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static atomic_long count;

static void *add_two(void *unused) {
    usleep(1000);
    count++;
    count++;
    return unused;
}

static void *check(void *unused) {
    assert(count % 2 == 0);
    return unused;
}

static void *idle(void *unused) { return unused; }

int main(void) {
    pthread_t threads[12];
    for (int n = 0; n < 12; n++) pthread_create(&threads[n], 0, n == 0 ? add_two : n == 1 ? check : idle, 0);
    for (int n = 0; n < 12; n++) pthread_join(threads[n], 0);
}
