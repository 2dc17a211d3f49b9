//@ frontends: clang
//@ expect: real
// Accesses that a program has the sanitizer make for it, as Abseil and Protocol Buffers do in such builds.
#include <pthread.h>
#include <stdint.h>

uint32_t __sanitizer_unaligned_load32(const void *from);
void __sanitizer_unaligned_store16(void *to, uint16_t value);

char bytes[16];

static void *worker(void *arg) {
    __sanitizer_unaligned_store16(bytes + 1, 1); // just before what is read
    __sanitizer_unaligned_store16(bytes + 6, 1); // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, worker, 0);
    uint32_t seen = __sanitizer_unaligned_load32(bytes + 3); // RACE!(a)
    pthread_join(t, 0);
    return seen != 0 && seen != 1 << 24;
}
