//@ expect: none
// One thread polls with sched_yield while the other sleeps.
#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <unistd.h>

static atomic_int ready;
static int answer;

static void *slow_device(void *unused) {
    sleep(3);
    answer = 42;
    atomic_store(&ready, 1);
    return unused;
}

int main(void) {
    pthread_t device;
    pthread_create(&device, NULL, slow_device, NULL);
    // Nothing can change until the sleep ends, so all rounds of this loop are alike.
    while (!atomic_load(&ready))
        sched_yield();
    assert(answer == 42);
    pthread_join(device, NULL);
    return 0;
}
