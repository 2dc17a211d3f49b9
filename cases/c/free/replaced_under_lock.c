//@ expect: atomicity
// A reader keeps a pointer from one critical section to the next. The block that replaces it may get the same address.
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

struct settings {
    long spare[4], level;
} *volatile current;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
volatile long level;

static void *reader(void *arg) {
    pthread_mutex_lock(&lock);
    struct settings *seen = current;
    pthread_mutex_unlock(&lock);
    pthread_mutex_lock(&lock);
    level = seen->level;
    pthread_mutex_unlock(&lock);
    return arg;
}

int main(void) {
    pthread_t t;
    current = calloc(1, sizeof *current);
    pthread_create(&t, 0, reader, 0);
    usleep(2000);
    pthread_mutex_lock(&lock);
    free(current);
    current = malloc(sizeof *current);
    current->level = 1;
    pthread_mutex_unlock(&lock);
    return pthread_join(t, 0);
}
