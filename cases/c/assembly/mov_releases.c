//@ expect: none
// A `mov` in assembly releases to an acquire load in C.
#include <pthread.h>
#include <sched.h>

int flag, data;

static void *send(void *unused) {
    data = 1;
    __asm__ volatile("movl $1, 0(%0)" : : "r"(&flag) : "memory");
    return unused;
}

int main(void) {
    pthread_t sender;
    pthread_create(&sender, 0, send, 0);
    while (!__atomic_load_n(&flag, __ATOMIC_ACQUIRE))
        sched_yield();
    int received = data;
    pthread_join(sender, 0);
    return received != 1;
}
