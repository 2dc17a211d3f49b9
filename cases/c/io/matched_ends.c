//@ expect: none
// Sending orders the receiver at the other end, for each way in which two descriptors can be connected.
#include <arpa/inet.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/un.h>
#include <unistd.h>

int data[6];
static int pair[2], client, datagrams, event, idle[2];
static struct sockaddr_un name = {AF_UNIX, "socket"};
static struct sockaddr_in port = {AF_INET};

static void *sends(void *p)
{
    data[0] = 1, write(dup(pair[0]), "x", 1);
    data[1] = 1, connect(client, (struct sockaddr *)&name, sizeof name);
    data[2] = 1, write(client, "x", 1);
    data[3] = 1, sendto(socket(AF_INET, SOCK_DGRAM, 0), "x", 1, 0, (struct sockaddr *)&port, sizeof port);
    data[4] = 1, eventfd_write(event, 1);
    data[5] = 1, shutdown(idle[0], SHUT_RD);
    return p;
}

int main(void)
{
    socklen_t size = sizeof port;
    struct epoll_event ready = {EPOLLIN, {.u64 = 7}};
    int listener = socket(AF_UNIX, SOCK_STREAM, 0), epoll = epoll_create1(0), accepted;
    client = socket(AF_UNIX, SOCK_STREAM, 0), datagrams = socket(AF_INET, SOCK_DGRAM, 0), event = eventfd(0, 0);
    port.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    unlink(name.sun_path);
    if (socketpair(AF_UNIX, SOCK_STREAM, 0, pair) || socketpair(AF_UNIX, SOCK_STREAM, 0, idle) ||
        bind(listener, (struct sockaddr *)&name, sizeof name) || listen(listener, 1) ||
        bind(datagrams, (struct sockaddr *)&port, size) || getsockname(datagrams, (struct sockaddr *)&port, &size) ||
        epoll_ctl(epoll, EPOLL_CTL_ADD, event, &ready))
        return 1;
    // The kernel rejects an address that cannot be read.
    if (sendto(datagrams, "x", 1, 0, (struct sockaddr *)8, size) != -1)
        return 1;
    pthread_t thread;
    char byte;
    pthread_create(&thread, 0, sends, 0);
    read(pair[1], &byte, 1), data[0]++;
    accepted = accept(listener, 0, 0), data[1]++;
    read(accepted, &byte, 1), data[2]++;
    read(datagrams, &byte, 1), data[3]++;
    epoll_wait(epoll, &ready, 1, -1), data[4]++;
    read(idle[0], &byte, 1), data[5]++;
    pthread_join(thread, 0);
    return 0;
}
