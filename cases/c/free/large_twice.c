//@ expect: harmful(double-free)
// Two threads may both free a block that is too large to be kept from reuse: the C library notices.
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

void *cache, *behind;

static void *drop(void *arg) {
    void *c = cache; // RACE!(rw)
    if (c) {
        free(c);
        cache = 0; // RACE!(rw)
    }
    return arg;
}

int main(void) {
    pthread_t t, u;
    cache = malloc(100000);
    behind = malloc(10);
    pthread_create(&t, 0, drop, 0);
    usleep(2000); // the ordinary run is well
    pthread_create(&u, 0, drop, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return cache != 0;
}
