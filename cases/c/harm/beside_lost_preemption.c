//@ expect: real atomicity
// The run fails if `checks` looks between the two writes of `phase`. The race on `calls` has no part in that, but its sites are
// the only scheduling points there, and its order decides whether the writer comes to the second one.
#include <assert.h>
#include <deadheat.h>
#include <pthread.h>

volatile int calls, phase;

__attribute__((noinline)) static int count(void) {
    return calls++; // RACE!(a)
}

static void *updates(void *arg) {
    int before = count();
    phase = 1;
    if (before == 0)
        count();
    phase = 0;
    return arg;
}

static void *checks(void *arg) {
    count();
    assert(phase == 0);
    return arg;
}

int main(void) {
    pthread_t t, u;
    DEADHEAT_BENIGN_RACE(&phase, sizeof phase, "leaves `calls` as the only race to blame");
    pthread_create(&t, 0, updates, 0);
    pthread_create(&u, 0, checks, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return 0;
}
