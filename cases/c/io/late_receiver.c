//@ expect: real
// The receiver sleeps, so the sender has usually ended before it looks. But the first of two messages orders nothing that follows it.
#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

int data[3];
volatile int seen;
static int event, pair[2], ends[2];

static void *sends_event(void *p)
{
    eventfd_write(event, 1);
    data[0] = 1; // RACE!(a)
    eventfd_write(event, 1);
    return p;
}

static void *sends_bytes(void *p)
{
    send(pair[1], "x", 1, MSG_DONTWAIT);
    data[1] = 1; // RACE!(b)
    send(pair[1], "x", 1, MSG_DONTWAIT);
    return p;
}

static void *fills_pipe(void *p)
{
    write(ends[1], "x", 1);
    data[2] = 1; // RACE!(c)
    write(ends[1], "x", 1);
    return p;
}

int main(void)
{
    pthread_t thread;
    eventfd_t value;
    if ((event = eventfd(0, 0)) < 0 || socketpair(AF_UNIX, SOCK_STREAM, 0, pair) || pipe(ends))
        return 1;
    pthread_create(&thread, 0, sends_event, 0);
    usleep(1000), eventfd_read(event, &value);
    seen = data[0]; // RACE!(a)
    pthread_join(thread, 0);

    pthread_create(&thread, 0, sends_bytes, 0);
    usleep(1000), recv(pair[0], &value, 1, MSG_DONTWAIT);
    seen = data[1]; // RACE!(b)
    pthread_join(thread, 0);

    pthread_create(&thread, 0, fills_pipe, 0);
    usleep(1000), poll(&(struct pollfd){ends[0], POLLIN}, 1, -1);
    seen = data[2]; // RACE!(c)
    pthread_join(thread, 0);
    return 0;
}
