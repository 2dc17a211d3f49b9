//@ expect: none
// A `mov` in assembly releases to a volatile load.
#include <pthread.h>
#include <sched.h>

int flag, data;

static void *send(void *unused) {
    data = 1;
    __asm__ volatile("movl $1, %0" : "=m"(flag) : : "memory");
    return unused;
}

int main(void) {
    pthread_t sender;
    pthread_create(&sender, 0, send, 0);
    while (!*(volatile int *)&flag)
        sched_yield();
    int received = data;
    pthread_join(sender, 0);
    return received != 1;
}
