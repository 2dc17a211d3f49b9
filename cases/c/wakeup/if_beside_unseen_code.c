//@ expect: order
// Only a spurious wake-up lets the reader go on too early. A stream with callbacks forbids stale reads, but not that.
#define _GNU_SOURCE
#include <assert.h>
#include <pthread.h>
#include <stdio.h>

pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
pthread_cond_t loaded = PTHREAD_COND_INITIALIZER;
int port;

static void *load(void *unused) {
    pthread_mutex_lock(&lock);
    port = 8080;
    pthread_cond_signal(&loaded);
    pthread_mutex_unlock(&lock);
    return unused;
}

int main(void) {
    fclose(fopencookie(0, "w", (cookie_io_functions_t){0}));
    pthread_t loader;
    pthread_create(&loader, 0, load, 0);
    pthread_mutex_lock(&lock);
    if (!port)
        pthread_cond_wait(&loaded, &lock);
    assert(port);
    pthread_mutex_unlock(&lock);
    pthread_join(loader, 0);
}
