//@ expect: real
// A status text is changed under the lock of `stderr`, but printed to `stdout`.
#include <pthread.h>
#include <stdio.h>

static char status[16] = "starting";

static void *update(void *unused) {
    flockfile(stderr);
    status[0] = 'S'; // RACE!(status)
    funlockfile(stderr);
    return unused;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, update, NULL);
    printf("state: %s.\n", status); // RACE!(status)
    pthread_join(thread, NULL);
}
