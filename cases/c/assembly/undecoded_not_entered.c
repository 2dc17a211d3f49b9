//@ expect: real
// Assembly that cannot be decoded weakens no proof in a run that does not execute it between the accesses.
#include <pthread.h>
#include <sched.h>

int flag, data;

static void clear(char *bytes, unsigned long count) {
    __asm__ volatile("rep stosb" : "+D"(bytes), "+c"(count) : "a"(0) : "memory");
}

static void *send(void *unused) {
    char buffer[8];
    clear(buffer, sizeof buffer);
    data = 1; // RACE!(a)
    __atomic_store_n(&flag, 1, __ATOMIC_RELAXED);
    return unused;
}

int main(void) {
    pthread_t sender;
    char buffer[8];
    clear(buffer, sizeof buffer);
    pthread_create(&sender, 0, send, 0);
    while (!__atomic_load_n(&flag, __ATOMIC_ACQUIRE))
        sched_yield();
    int received = data; // RACE!(a)
    pthread_join(sender, 0);
    return received != 1;
}
