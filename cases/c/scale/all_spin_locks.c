//@ expect: real
// One thread holds all spin locks of a striped table at once, and releases them in the order in which it took them.
#include <pthread.h>
#include <stdatomic.h>

enum { STRIPES = 1024 };
struct {
    atomic_flag lock;
    int items;
} stripe[STRIPES];
int operations;

static void take(int i) {
    while (atomic_flag_test_and_set_explicit(&stripe[i].lock, memory_order_acquire)) {}
}

static void give(int i) {
    atomic_flag_clear_explicit(&stripe[i].lock, memory_order_release);
}

static void *insert(void *arg) {
    for (int i = 0; i < 20; i++) {
        take(i * 613 % STRIPES);
        stripe[i * 613 % STRIPES].items++; // MAY(hunt:items) a word is known as a lock only after its second use
        give(i * 613 % STRIPES);
    }
    operations++; // RACE!(count)
    return arg;
}

static void *empty_table(void *arg) {
    operations++; // RACE!(count)
    for (int i = 0; i < STRIPES; i++)
        take(i);
    for (int i = 0; i < STRIPES; i++)
        stripe[i].items = 0; // MAY(hunt:items) a word is known as a lock only after its second use
    for (int i = 0; i < STRIPES; i++)
        give(i);
    return arg;
}

int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, insert, 0);
    pthread_create(&u, 0, empty_table, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return 0;
}
