//@ expect: none
// Destroying a barrier waits for those who still leave it, so its memory may go at once.
#include <pthread.h>
#include <sys/mman.h>

static void *meet(void *barrier) {
    if (pthread_barrier_wait(barrier)) {
        pthread_barrier_destroy(barrier);
        munmap(barrier, 4096);
    }
    return 0;
}

int main(void) {
    void *barrier = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    pthread_t t;
    pthread_barrier_init(barrier, 0, 2);
    pthread_create(&t, 0, meet, barrier);
    meet(barrier);
    return pthread_join(t, 0);
}
