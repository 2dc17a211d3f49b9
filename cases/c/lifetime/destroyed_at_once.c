//@ expect: none
// Whoever is let go by a barrier or a semaphore may destroy it, though the other thread's call has not returned.
#include <pthread.h>
#include <semaphore.h>

pthread_barrier_t barrier;
sem_t done;

static void meet(void) {
    if (pthread_barrier_wait(&barrier) == PTHREAD_BARRIER_SERIAL_THREAD)
        pthread_barrier_destroy(&barrier);
}

static void *worker(void *arg) {
    meet();
    sem_post(&done);
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_barrier_init(&barrier, 0, 2);
    sem_init(&done, 0, 0);
    pthread_create(&t, 0, worker, 0);
    meet();
    sem_wait(&done);
    sem_destroy(&done);
    return pthread_join(t, 0);
}
