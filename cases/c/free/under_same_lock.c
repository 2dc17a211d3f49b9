//@ expect: order
// The use and the free hold one mutex, so they do not race; but nothing says which of them comes first.
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

struct log {
    long before[4];
    int lines;
} *shared;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void *work(void *arg) {
    pthread_mutex_lock(&lock);
    shared->lines++;
    pthread_mutex_unlock(&lock);
    return arg;
}

int main(void) {
    pthread_t t;
    shared = calloc(1, sizeof *shared);
    pthread_create(&t, 0, work, 0);
    usleep(20000);
    pthread_mutex_lock(&lock);
    free(shared);
    pthread_mutex_unlock(&lock);
    return pthread_join(t, 0);
}
