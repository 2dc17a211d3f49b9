//@ expect: real
//@ stages: hunt scan
// A semaphore is a lock if it begins at 1 and only who has waited for it posts it.
#include <pthread.h>
#include <semaphore.h>

sem_t one, two, posted;
int guarded, by_two, by_posted;

static void *worker(void *arg) {
    sem_wait(&two);
    by_two++; // RACE!(a)
    sem_post(&two);
    sem_wait(&posted);
    by_posted++; // RACE!(b)
    sem_post(&posted);
    sem_wait(&one);
    guarded++;
    sem_post(&one);
    return arg;
}

int main(void) {
    pthread_t t, u;
    sem_init(&one, 0, 1);
    sem_init(&two, 0, 2);
    sem_init(&posted, 0, 1);
    sem_post(&posted);
    pthread_create(&t, 0, worker, 0);
    pthread_create(&u, 0, worker, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return 0;
}
