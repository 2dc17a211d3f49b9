//@ expect: atomicity
// A reader announces a handle that has meanwhile been reused for another variable, whose writer takes the announcement as its own.
// There are too many executions to make all, and the failure needs three preemptions.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

enum { SLOTS = 8, FROM_A = -1, FROM_B = -2 };
static atomic_int a = 1, b = 2, slots[SLOTS];
static int spare = 3;

static void replace(atomic_int *variable, int mark) {
    spare = atomic_exchange(variable, spare);
    for (int i = 0; i < SLOTS; i++) {
        int old = spare;
        atomic_compare_exchange_strong(&slots[i], &old, mark);
    }
}

static void *writer(void *unused) {
    for (int round = 0; round < 3; round++) {
        replace(&a, FROM_A);
        replace(&b, FROM_B);
        replace(&b, FROM_B);
    }
    return unused;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, writer, NULL);
    for (int i = 0; i < 4; i++) {
        atomic_store(&slots[i], atomic_load(&a));
        assert(atomic_exchange(&slots[i], 0) != FROM_B);
    }
    pthread_join(thread, NULL);
}
