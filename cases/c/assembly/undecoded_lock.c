//@ expect: none
//@ incomplete: unproven-races
// The lock's address is computed in assembly, so the statements are unseen code, which may order the data.
#include <pthread.h>
#include <sched.h>

int word;
int data;

static int try_lock(void) {
    int old = 1;
    __asm__ volatile("lea word(%%rip), %%rdx; xchgl %0, (%%rdx)" : "+r"(old) : : "rdx", "memory");
    return !old;
}

static void unlock(void) {
    __asm__ volatile("movl $0, word(%%rip)" : : : "memory");
}

static void *add(void *unused) {
    while (!try_lock())
        sched_yield();
    data++; // WARN(hunt:a) the lock is not seen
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
