//@ expect: real order misuse
// A worker says that it is done from inside a critical section, so the waiter may free the mutex before it is unlocked.
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>

static sem_t done;

static void *finish(void *lock) {
    pthread_mutex_lock(lock); // RACE!(held)
    sem_post(&done);
    pthread_mutex_unlock(lock); // RACE!(lock)
    return 0;
}

int main(void) {
    pthread_t worker;
    pthread_mutex_t *lock = calloc(1, sizeof *lock);
    sem_init(&done, 0, 0);
    pthread_create(&worker, 0, finish, lock);
    sem_wait(&done);
    free(lock); // RACE!(lock) RACE!(held)
    return pthread_join(worker, 0);
}
