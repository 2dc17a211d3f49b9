//@ expect: harmful(segv)
// The default schedule makes the write first, so it does not crash. The mapping is too large to be checked whole.
#include <pthread.h>
#include <sys/mman.h>

#define SIZE (8UL << 30)
static volatile int *buffer;

static void *fill(void *unused) {
    buffer[5000] = 1; // RACE!(a)
    return unused;
}

static void *release(void *unused) {
    munmap((void *)buffer, SIZE); // RACE!(a)
    return unused;
}

int main(void) {
    buffer = mmap(0, SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    pthread_t a, b;
    pthread_create(&a, 0, fill, 0);
    pthread_create(&b, 0, release, 0);
    pthread_join(a, 0);
    return pthread_join(b, 0);
}
