// The main thread closes a descriptor that the other thread still reads.
#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

static int file;

static void *reader(void *result) {
    char byte;
    return read(file, &byte, 1) > 1 ? 0 : result;
}

int main(void) {
    pthread_t other;
    file = open("/dev/null", O_RDONLY);
    pthread_create(&other, 0, reader, 0);
    close(file);
    return pthread_join(other, 0);
}
