//@ expect: none
// A worker says that it is done from inside a critical section. The waiter takes the mutex once, so it frees it after the unlock.
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>

static sem_t done;

static void *finish(void *lock) {
    pthread_mutex_lock(lock);
    sem_post(&done);
    pthread_mutex_unlock(lock);
    return 0;
}

int main(void) {
    pthread_t worker;
    pthread_mutex_t *lock = calloc(1, sizeof *lock);
    sem_init(&done, 0, 0);
    pthread_create(&worker, 0, finish, lock);
    sem_wait(&done);
    pthread_mutex_lock(lock);
    pthread_mutex_unlock(lock);
    free(lock);
    return pthread_join(worker, 0);
}
