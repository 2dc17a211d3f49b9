//@ expect: real
// One thread holds all mutexes of a striped table at once, and releases them in the order in which it took them.
#include <pthread.h>

enum { STRIPES = 1024 };
struct {
    pthread_mutex_t lock;
    int items;
} stripe[STRIPES];
int operations;

static void take(int i) {
    pthread_mutex_lock(&stripe[i].lock);
}

static void give(int i) {
    pthread_mutex_unlock(&stripe[i].lock);
}

static void *insert(void *arg) {
    for (int i = 0; i < 20; i++) {
        take(i * 613 % STRIPES);
        stripe[i * 613 % STRIPES].items++;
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
        stripe[i].items = 0;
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
