//@ expect: none
// A semaphore's value tells that the post is over.
#include <pthread.h>
#include <semaphore.h>

sem_t done;

static void *other(void *arg) {
    sem_post(&done);
    return arg;
}

int main(void) {
    pthread_t t;
    sem_init(&done, 0, 0);
    pthread_create(&t, 0, other, 0);
    for (int value = 0; !value;)
        sem_getvalue(&done, &value);
    sem_destroy(&done);
    return pthread_join(t, 0);
}
