//@ expect: none
// So many blocks of each size come and go that the quarantine releases them, and their addresses belong to new blocks.
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

static void *churn(void *arg) {
    char *volatile grown = 0;
    for (int i = 0; i < 3000; i++) {
        size_t size = i % 250 ? 24 + i % 2 * 16 : 3 << 20;
        volatile char *block = malloc(size);
        block[0] = block[size - 1] = 1;
        free((void *)block);
        grown = realloc(grown, 1 + i % 50);
        memset(grown, 0, 1 + i % 50);
    }
    free(grown);
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, churn, 0);
    churn(0);
    return pthread_join(t, 0);
}
