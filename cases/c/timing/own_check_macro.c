//@ expect: timing(200)
// An abort that the program explains as a failed check is one.
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static atomic_int done;

static void *work(void *unused) {
    atomic_store(&done, 1);
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    usleep(200 * 1000);
    if (!atomic_load(&done)) {
        fputs("Check failed: done\n", stderr);
        abort();
    }
    pthread_join(worker, NULL);
}
