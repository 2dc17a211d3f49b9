//@ expect: crash
// A block is written after it was freed, behind a semaphore: no race, and no schedule avoids it.
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>

long *block;
sem_t done;

static void *release(void *arg) {
    free(block);
    sem_post(&done);
    return arg;
}

int main(void) {
    block = calloc(8, sizeof *block);
    sem_init(&done, 0, 0);
    pthread_t t;
    pthread_create(&t, 0, release, 0);
    sem_wait(&done);
    block[5] = 1;
    return pthread_join(t, 0);
}
