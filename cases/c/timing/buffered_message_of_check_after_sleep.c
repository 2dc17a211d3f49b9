//@ expect: timing(300)
// The check follows only a sleep. Its message stays in the buffer of stdout until the worker has been joined.
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int latest;

static void *publish(void *unused) {
    for (int value = 1; value <= 2; value++) {
        pthread_mutex_lock(&lock);
        latest = value;
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

static int take(void) {
    pthread_mutex_lock(&lock);
    int taken = latest;
    latest = 0;
    pthread_mutex_unlock(&lock);
    return taken;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, publish, NULL);
    usleep(300000);
    int is_partial = take() == 1;
    if (is_partial) printf("test.c:31:test_latest:FAIL: Expected 2 Was 1\n");
    pthread_join(worker, NULL);
    take();
    return is_partial;
}
