//@ expect: real
#include <pthread.h>
#include <stdlib.h>
static void *work(void *counter) {
    ++*(int *)counter; // RACE!(counter)
    return 0;
}
int main(void) {
    int *counter = calloc(1, 64);
    pthread_t a, b;
    pthread_create(&a, 0, work, counter);
    pthread_create(&b, 0, work, counter);
    pthread_join(a, 0);
    pthread_join(b, 0);
    free(counter);
}
