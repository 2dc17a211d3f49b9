//@ expect: none
// A destructor gives its key a value again in order to run last, and then posts: its thread has not ended before.
#include <pthread.h>
#include <semaphore.h>

pthread_key_t keys[40];
sem_t done;
_Thread_local int rounds;

static void destroy(void *value) {
    if (++rounds < 4)
        pthread_setspecific(keys[39], value);
    else
        sem_post(&done);
}

static void *work(void *arg) {
    pthread_setspecific(keys[39], &done);
    return arg;
}

int main(void) {
    sem_init(&done, 0, 0);
    for (int i = 0; i < 40; i++)
        pthread_key_create(&keys[i], destroy);
    pthread_key_delete(keys[3]);
    pthread_t t;
    pthread_create(&t, 0, work, 0);
    sem_wait(&done);
    return pthread_join(t, 0);
}
