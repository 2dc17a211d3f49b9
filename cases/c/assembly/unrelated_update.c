//@ expect: real
// A locked instruction on another variable, before the data is written, orders nothing.
#include <pthread.h>
#include <sched.h>

int flag, data;
int counter;

static void *send(void *unused) {
    __asm__ volatile("lock; incl (%0)" : : "r"(&counter) : "memory", "cc");
    data = 1; // RACE!(a)
    __atomic_store_n(&flag, 1, __ATOMIC_RELAXED);
    return unused;
}

int main(void) {
    pthread_t sender;
    __asm__ volatile("lock; incl (%0)" : : "r"(&counter) : "memory", "cc");
    pthread_create(&sender, 0, send, 0);
    while (!__atomic_load_n(&flag, __ATOMIC_ACQUIRE))
        sched_yield();
    int received = data; // RACE!(a)
    pthread_join(sender, 0);
    return received != 1;
}
