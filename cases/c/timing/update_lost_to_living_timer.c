//@ expect: atomicity
// The timer's thread still lives at the check. Its update is overwritten, so no longer wait would help.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static atomic_int count, has_fired, stop;

static void *fire_once(void *unused) {
    usleep(50000);
    count++;
    has_fired = 1;
    while (!stop) usleep(10000);
    return unused;
}

int main(void) {
    pthread_t timer;
    pthread_create(&timer, NULL, fire_once, NULL);
    int seen = count;
    count = seen + 1;
    while (!has_fired) usleep(1000);
    assert(count == 2);
    stop = 1;
    pthread_join(timer, NULL);
}
