//@ expect: none
// Threads that wait for Linux's asynchronous I/O let the others run, with a timeout or without one. A request orders what it carries.
#include <assert.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

static aio_context_t used, idle;
static atomic_int stop;
static int message;

static void *reap(void *unused) {
    struct io_event event;
    assert(syscall(SYS_io_getevents, used, 1, 1, &event, NULL) == 1);
    assert(event.res == 8 && *(int *)event.data == 42);
    return unused;
}

static void *poll_idle(void *unused) {
    while (!stop) {
        struct io_event event;
        struct timespec timeout = {1, 0};
        assert(syscall(SYS_io_getevents, idle, 1, 1, &event, &timeout) == 0);
    }
    return unused;
}

int main(void) {
    if (syscall(SYS_io_setup, 4, &used) != 0 || syscall(SYS_io_setup, 4, &idle) != 0)
        return 0;
    pthread_t reaper, poller;
    pthread_create(&reaper, NULL, reap, NULL);
    pthread_create(&poller, NULL, poll_idle, NULL);
    char buffer[8];
    struct iocb read = {.aio_data = (unsigned long)&message, .aio_fildes = open("/proc/self/exe", O_RDONLY), .aio_buf = (unsigned long)buffer, .aio_nbytes = 8};
    message = 42;
    assert(syscall(SYS_io_submit, used, 1, (struct iocb *[]){&read}) == 1);
    pthread_join(reaper, NULL);
    stop = 1;
    pthread_join(poller, NULL);
}
