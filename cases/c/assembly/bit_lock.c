//@ expect: none
// The lock is a bit beyond the word that the operand names.
#include <pthread.h>
#include <sched.h>

int words[4], bit = 70;
int data;

static int try_lock(void) {
    unsigned char was_set;
    __asm__ volatile("lock; btsl %2, %1; setc %0" : "=q"(was_set), "+m"(words[0]) : "r"(bit) : "memory", "cc");
    return !was_set;
}

static void unlock(void) {
    __atomic_store_n(&words[2], 0, __ATOMIC_RELEASE);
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
