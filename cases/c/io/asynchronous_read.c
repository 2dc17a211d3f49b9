//@ expect: none
//@ levels: O1 what the calls do is the same at each
// An asynchronous read is waited for that only another thread of the program can complete.
#include <aio.h>
#include <assert.h>
#include <pthread.h>
#include <unistd.h>

int ends[2];
char byte;

static void *writer(void *arg) {
    write(ends[1], "x", 1);
    return arg;
}

int main(void) {
    pthread_t t;
    pipe(ends);
    struct aiocb request = {.aio_fildes = ends[0], .aio_buf = &byte, .aio_nbytes = 1};
    const struct aiocb *requests[] = {&request};
    aio_read(&request);
    pthread_create(&t, 0, writer, 0);
    assert(aio_suspend(requests, 1, 0) == 0);
    assert(aio_return(&request) == 1 && byte == 'x');
    return pthread_join(t, 0);
}
