//@ expect: harmful(assert)
// A helper is hot on a counter of each thread, and is used once on the balance that they share. Few executions of a
// hot statement are scheduling points; the one at a new address must be among them.
#include <assert.h>
#include <pthread.h>

int counters[2][16], balance;

__attribute__((noinline)) void add(int *to) {
    ++*to; // RACE!(update)
}

static void *work(void *counter) {
    for (int i = 0; i < 100000; i++) {
        add(counter);
        if (i == 77777)
            add(&balance);
    }
    return 0;
}

int main(void) {
    pthread_t t[2];
    for (int i = 0; i < 2; i++)
        pthread_create(&t[i], 0, work, counters[i]);
    for (int i = 0; i < 2; i++)
        pthread_join(t[i], 0);
    assert(balance == 2);
    return 0;
}
