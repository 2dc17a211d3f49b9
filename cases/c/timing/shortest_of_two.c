//@ expect: timing(30)
// Two assumptions end in the same exit status; the shorter stall is reported.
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
    usleep(900 * 1000);
    int failures = !atomic_load(&done);
    pthread_join(worker, NULL);
    atomic_store(&done, 0);
    pthread_create(&worker, NULL, work, NULL);
    usleep(30 * 1000);
    failures += !atomic_load(&done);
    pthread_join(worker, NULL);
    return failures > 0;
}
