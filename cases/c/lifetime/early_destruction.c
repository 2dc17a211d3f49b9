//@ expect: real
// Of two posts one is waited for, and the semaphore is destroyed.
#include <pthread.h>
#include <semaphore.h>

sem_t done;

static void *worker(void *arg) {
    sem_post(&done);
    sem_post(&done); // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    sem_init(&done, 0, 0);
    pthread_create(&t, 0, worker, 0);
    sem_wait(&done);
    sem_destroy(&done); // RACE!(a)
    return pthread_join(t, 0);
}
