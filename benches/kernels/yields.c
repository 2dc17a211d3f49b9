/* Two threads that do nothing but give each other the turn: what a switch costs by itself. */
#include <pthread.h>
#include <sched.h>

enum { TURNS = 30000 };

static void *give_way(void *argument) {
    for (int i = 0; i < TURNS; i++)
        sched_yield();
    return argument;
}

int main(void) {
    pthread_t other;
    pthread_create(&other, 0, give_way, 0);
    give_way(0);
    return pthread_join(other, 0);
}
