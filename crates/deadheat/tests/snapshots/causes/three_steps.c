// The counter is consistent again only after the third step, so joining the first two is no fix.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

atomic_int parts;

static void *assemble(void *unused) {
    parts += 1;
    parts += 1;
    parts += 1;
    return unused;
}

static void *inspect(void *unused) {
    assert(parts % 3 == 0);
    return unused;
}

int main(void) {
    pthread_t a, b;
    pthread_create(&a, 0, assemble, 0);
    pthread_create(&b, 0, inspect, 0);
    pthread_join(a, 0);
    pthread_join(b, 0);
}
