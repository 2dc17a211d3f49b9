// If the worker sees the intermediate phase, a helper kills the process, as the kernel does to one that uses up the memory.
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

static atomic_int phase;

static void *work(void *unused) {
    if (phase == 1) system("kill -9 $PPID");
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, 0, work, 0);
    phase = 1;
    phase = 2;
    pthread_join(worker, 0);
}
