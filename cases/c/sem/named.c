//@ expect: none
//@ levels: O1 what the calls do is the same at each
// A named semaphore hands data over; a join that is only tried, and one with a limit, order like any other.
#define _GNU_SOURCE
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <stdio.h>
#include <unistd.h>

sem_t *ready;
int data;

static void *twice(void *arg) {
    sem_wait(ready);
    data *= 2;
    return arg;
}

int main(void) {
    pthread_t t;
    char name[32];
    sprintf(name, "/case-%d", getpid());
    ready = sem_open(name, O_CREAT, 0600, 0);
    sem_unlink(name);
    pthread_create(&t, 0, twice, 0);
    assert(pthread_tryjoin_np(t, 0) == EBUSY);
    assert(pthread_timedjoin_np(t, 0, &(struct timespec){1, 0}) == ETIMEDOUT);
    data = 21;
    sem_post(ready);
    while (pthread_tryjoin_np(t, 0) == EBUSY)
        sched_yield();
    return data != 42;
}
