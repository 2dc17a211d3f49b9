// Both accesses could be atomic, and an update would still be lost.
#include <assert.h>
#include <pthread.h>

int balance = 10;

__attribute__((noinline)) static int with_interest(int amount) {
    __asm__ volatile("" ::: "memory");
    return amount + 5;
}

static void *credit(void *unused) {
    int old = balance;
    balance = with_interest(old);
    return unused;
}

int main(void) {
    pthread_t a, b;
    pthread_create(&a, 0, credit, 0);
    pthread_create(&b, 0, credit, 0);
    pthread_join(a, 0);
    pthread_join(b, 0);
    assert(balance == 20);
}
