//@ expect: hang
// A lost wake-up, while the main thread polls for the result with usleep.
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <unistd.h>

static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
static int letters, parked;
static sem_t bell;
static atomic_int was_read;

static void *reader(void *unused) {
    pthread_mutex_lock(&m);
    int none = letters == 0;
    pthread_mutex_unlock(&m);
    if (none) { // a letter may come here, and nobody rings
        pthread_mutex_lock(&m);
        parked = 1;
        pthread_mutex_unlock(&m);
        sem_wait(&bell);
    }
    atomic_store(&was_read, 1);
    return unused;
}

int main(void) {
    sem_init(&bell, 0, 0);
    pthread_t t;
    pthread_create(&t, 0, reader, 0);
    pthread_mutex_lock(&m);
    letters++;
    if (parked) sem_post(&bell);
    pthread_mutex_unlock(&m);
    while (!atomic_load(&was_read)) {
        usleep(10000);
    }
    pthread_join(t, 0);
}
