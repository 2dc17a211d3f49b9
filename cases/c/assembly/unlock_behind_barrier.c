//@ expect: none
// Assembly takes a spin lock, and a plain store behind a compiler barrier releases it.
#include <pthread.h>
#include <sched.h>

int word;
int data;

static int try_lock(void) {
    int old = 1;
    __asm__ volatile("xchgl %0, (%1)" : "+r"(old) : "r"(&word) : "memory");
    return !old;
}

static void unlock(void) {
    __asm__ volatile("" ::: "memory");
    word = 0;
}

static void *add(void *unused) {
    while (!try_lock())
        sched_yield();
    data++;
    unlock();
    return unused;
}

int main(void) {
    pthread_t other;
    pthread_create(&other, 0, add, 0);
    add(0);
    pthread_join(other, 0);
    return data != 2;
}
