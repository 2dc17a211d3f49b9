//@ expect: real atomicity
// The race on `warm` only decides how often a thread yields. The run fails if the other thread's withdrawal falls between the
// check and the withdrawal. Reversing the race moves the later preemptions, which removes the failure but is not its cause.
#include <assert.h>
#include <pthread.h>
#include <sched.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
volatile int warm;
int balance = 1;

static int add(int amount) {
    pthread_mutex_lock(&mutex);
    int now = balance += amount;
    pthread_mutex_unlock(&mutex);
    return now;
}

static void *withdraws(void *arg) {
    if (!warm) { // RACE!(a)
        sched_yield();
        sched_yield();
        warm = 1; // RACE!(a) RACE!(b)
    }
    if (add(0) > 0)
        assert(add(-1) >= 0);
    return arg;
}

int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, withdraws, 0);
    pthread_create(&u, 0, withdraws, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return 0;
}
