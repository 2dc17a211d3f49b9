//@ expect: none
//@ levels: O1 the same loop at each, and a long one
// A loop that computes and looks at a flag meanwhile does not idle: its few milliseconds use up no ten seconds.
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <time.h>

atomic_int cached, cancelled;
unsigned long result;
sem_t done;

static void *fills(void *arg) {
    cached = 1;
    return arg;
}

static void *computes(void *arg) {
    unsigned long hash = 1;
    if (!cached)
        for (int i = 0; i < 700000 && !cancelled; i++)
            hash = hash * 6364136223846793005ul + i;
    result = hash;
    sem_post(&done);
    return arg;
}

int main(void) {
    pthread_t t, u;
    struct timespec limit;
    sem_init(&done, 0, 0);
    clock_gettime(CLOCK_REALTIME, &limit);
    limit.tv_sec += 10;
    pthread_create(&t, 0, fills, 0);
    pthread_create(&u, 0, computes, 0);
    int late = sem_timedwait(&done, &limit);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return late != 0;
}
