//@ expect: hang
// The worker may skip a round, and the main thread then polls for ever. The counter of its attempts changes, but nothing advances.
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

static atomic_int begun, done, attempts, stop;

static void *worker(void *unused) {
    for (int seen = 0; !stop; sched_yield()) {
        if (begun == seen) continue;
        done++;
        seen = begun; // the next round may have begun
    }
    return unused;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, worker, 0);
    for (int round = 1; round <= 3; round++) {
        begun++;
        while (done < round) {
            attempts++;
            sched_yield();
        }
    }
    stop++;
    pthread_join(thread, 0);
}
