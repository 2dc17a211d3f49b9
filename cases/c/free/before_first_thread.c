//@ expect: crash
// A block is written after it was freed, before the program creates its first thread.
#include <pthread.h>
#include <stdlib.h>

long *volatile block;

static void *idle(void *arg) {
    return arg;
}

int main(void) {
    block = calloc(8, sizeof *block);
    free(block);
    block[5] = 1;
    pthread_t t;
    pthread_create(&t, 0, idle, 0);
    return pthread_join(t, 0);
}
