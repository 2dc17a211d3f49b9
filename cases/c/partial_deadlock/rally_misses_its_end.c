//@ expect: hang
// Two threads pass a turn back and forth until the server has counted down. If it starts late, it counts from below zero.
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

static sem_t serve, answer;
static atomic_int left = 3, is_over;

static void *server(void *unused) {
    while (!is_over) {
        sem_wait(&serve);
        if (atomic_fetch_sub(&left, 1) == 1) is_over = 1;
        sem_post(&answer);
    }
    return unused;
}

static void *shorten(void *unused) {
    if (left == 3) left -= 2;
    return unused;
}

int main(void) {
    pthread_t threads[2];
    sem_init(&serve, 0, 0);
    sem_init(&answer, 0, 0);
    pthread_create(&threads[0], 0, shorten, 0);
    pthread_create(&threads[1], 0, server, 0);
    do {
        sem_post(&serve);
        sem_wait(&answer);
    } while (!is_over);
    pthread_join(threads[0], 0);
    pthread_join(threads[1], 0);
}
