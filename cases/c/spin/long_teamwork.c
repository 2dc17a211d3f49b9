//@ expect: none
// Two threads meet by polling in each round, and only read-modify-writes tell of that. In all, they yield far more often than a hang does.
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

enum { ROUNDS = 30000 };
static atomic_int begun, done;

static void *helper(void *unused) {
    for (int round = 1; round <= ROUNDS; round++) {
        while (begun < round) sched_yield();
        done++;
    }
    return unused;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, helper, 0);
    for (int round = 1; round <= ROUNDS; round++) {
        begun++;
        while (done < round) sched_yield();
    }
    pthread_join(thread, 0);
}
