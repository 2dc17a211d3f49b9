//@ expect: none
// A thread with a table of its own closes its own descriptor.
#define _GNU_SOURCE
#include <pthread.h>
#include <sched.h>
#include <unistd.h>

int fd;

static void *other(void *arg) {
    if (!unshare(CLONE_FILES))
        close(fd);
    return arg;
}

int main(void) {
    pthread_t t;
    fd = dup(1);
    pthread_create(&t, 0, other, 0);
    write(fd, "\n", 1);
    return pthread_join(t, 0);
}
