//@ expect: none
// A thread blocks in a system call that it makes by inline assembly, and another thread wakes it. Errors are returned as
// the kernel returns them, and leave errno alone.
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <sys/syscall.h>
#include <unistd.h>

static int ends[2], data;

static long call(long number, long first, void *second, long third) {
    __asm__ volatile("syscall" : "+a"(number) : "D"(first), "S"(second), "d"(third) : "rcx", "r11", "memory");
    return number;
}

static void *send(void *unused) {
    usleep(1000);
    data = 1;
    assert(call(SYS_write, ends[1], "x", 1) == 1);
    return unused;
}

int main(void) {
    char byte;
    pthread_t sender;
    assert(pipe(ends) == 0);
    pthread_create(&sender, 0, send, 0);
    assert(call(SYS_read, ends[0], &byte, 1) == 1 && data == 1);
    errno = 0;
    assert(call(SYS_read, -1, &byte, 1) == -EBADF && errno == 0);
    return pthread_join(sender, 0);
}
