//@ expect: none
// stdio fills a buffer while it holds the stream's lock.
#include <pthread.h>
#include <stdio.h>

FILE *in;
char buffer[8], first;

static void *other(void *arg) {
    fread(buffer, 1, 2, in);
    return arg;
}

int main(void) {
    pthread_t t;
    in = fmemopen("a\nb\n", 4, "r");
    pthread_create(&t, 0, other, 0);
    fgets(buffer, sizeof buffer, in);
    flockfile(in);
    first = buffer[0];
    funlockfile(in);
    return pthread_join(t, 0);
}
