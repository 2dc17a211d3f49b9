// A harmless race is found first, and a crash in a rare schedule later.
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

int visits;
static atomic_int stage;

static void *work(void *unused) {
    visits++;
    stage = 1;
    stage = 2;
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, 0, work, 0);
    visits++;
    if (stage == 1) abort();
    return pthread_join(worker, 0);
}
