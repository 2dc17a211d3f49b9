//@ expect: none
// In some schedules no answer comes. Then a watchdog ticks for five minutes, gives up and releases the main thread.
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <unistd.h>

static sem_t answer;
static atomic_int started;

static void *watchdog(void *unused) {
    atomic_store(&started, 1);
    for (int tick = 0; tick < 3000; tick++) usleep(100000);
    sem_post(&answer);
    return unused;
}

int main(void) {
    sem_init(&answer, 0, 0);
    pthread_t thread;
    pthread_create(&thread, 0, watchdog, 0);
    pthread_detach(thread);
    if (atomic_load(&started)) sem_wait(&answer);
}
