//@ expect: real
// A thread that may be cancelled anywhere runs its cleanup handler in its own turn, where that races with who cancelled it.
#include <pthread.h>
#include <semaphore.h>

sem_t begun;
int shared;

static void clean(void *arg) {
    shared = 1; // RACE!(a)
}

static void *work(void *arg) {
    pthread_cleanup_push(clean, arg);
    sem_post(&begun);
    pthread_setcanceltype(PTHREAD_CANCEL_ASYNCHRONOUS, 0);
    for (;;) {
    }
    pthread_cleanup_pop(0);
}

int main(void) {
    sem_init(&begun, 0, 0);
    pthread_t t;
    pthread_create(&t, 0, work, 0);
    sem_wait(&begun);
    pthread_cancel(t);
    shared = 2; // RACE!(a)
    return pthread_join(t, 0);
}
