// The library hands 64 variables over, and is called between the accesses of one more, which it does not order.
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
void post(int *);
int peek(int *);

int slot, other, unguarded;
#define ONE(name) STEP(name##0) STEP(name##1) STEP(name##2) STEP(name##3)
#define FOUR(name) ONE(name##0) ONE(name##1) ONE(name##2) ONE(name##3)
#define ALL FOUR(a) FOUR(b) FOUR(c) FOUR(d)
#define STEP(name) int name; __attribute__((noinline)) void touch_##name(void) { name++; }
ALL
#undef STEP
#define STEP(name) touch_##name();

static void *receive(void *unused) {
    while (!peek(&slot)) sched_yield();
    ALL
    unguarded++;
    return unused;
}

int main(int count, char **arguments) {
    // Each run counts for so much that the price pays for few.
    void *volatile block = malloc(256 << 20);
    pthread_t thread;
    pthread_create(&thread, 0, receive, 0);
    // With an argument, the pairs come after the beginning of a long run.
    for (int round = 0; round < 40000 && count > 1; round++) peek(&other);
    ALL
    post(&slot);
    unguarded++;
    post(&other);
    pthread_join(thread, 0);
}
