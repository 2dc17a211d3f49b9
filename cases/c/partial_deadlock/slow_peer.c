//@ expect: none
// In some schedules the main thread waits an hour for a peer, while a daemon ticks and a server idles in a long poll.
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <unistd.h>

static sem_t answer;
static atomic_int started;
static int requests[2];

static void *ticker(void *unused) {
    for (;;) sleep(1);
}

static void *server(void *unused) {
    struct pollfd request = {requests[0], POLLIN, 0};
    for (;;) poll(&request, 1, 30000);
}

static void *peer(void *unused) {
    atomic_store(&started, 1);
    sleep(3600);
    sem_post(&answer);
    return unused;
}

int main(void) {
    sem_init(&answer, 0, 0);
    if (pipe(requests)) return 1;
    void *(*daemons[])(void *) = {ticker, server, peer};
    for (int i = 0; i < 3; i++) {
        pthread_t thread;
        pthread_create(&thread, 0, daemons[i], 0);
        pthread_detach(thread);
    }
    if (atomic_load(&started)) sem_wait(&answer);
}
