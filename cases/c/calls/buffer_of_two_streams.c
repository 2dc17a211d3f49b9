//@ expect: real
// One thread reads a stream into the buffer that another writes to a second stream. Each stream has its own lock.
#include <pthread.h>
#include <stdio.h>

static char buffer[32];

static void *load(void *input) {
    fread(buffer, 1, 8, input); // RACE!(buffer)
    return NULL;
}

int main(void) {
    FILE *input = fopen("/dev/zero", "r"), *output = fopen("/dev/null", "w");
    pthread_t thread;
    pthread_create(&thread, NULL, load, input);
    fwrite(buffer, 1, 8, output); // RACE!(buffer)
    pthread_join(thread, NULL);
}
