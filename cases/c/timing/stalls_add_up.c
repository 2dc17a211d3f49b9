//@ expect: timing(40)
// No sleep is long, but the worker has to stall through all of them.
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static atomic_int done;

static void *work(void *unused) {
    atomic_store(&done, 1);
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    for (int tries = 0; tries < 8 && !atomic_load(&done); tries++)
        usleep(5 * 1000);
    int is_late = !atomic_load(&done);
    pthread_join(worker, NULL);
    return is_late;
}
