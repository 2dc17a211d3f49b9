//@ expect: real
// GNU's strerror_r writes to the buffer only where it has no text of its own, and gives the buffer back then.
#define _GNU_SOURCE
#include <errno.h>
#include <pthread.h>
#include <string.h>

char unused[64], used[64];

static void *describe(void *arg) {
    const char *known = strerror_r(ERANGE, unused, sizeof unused);
    const char *unknown = strerror_r(-1, used, sizeof used); // RACE!(a)
    return known == unknown ? 0 : arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, describe, 0);
    describe(0);
    pthread_join(t, 0);
    return 0;
}
