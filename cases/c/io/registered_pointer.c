//@ expect: none
// The kernel hands a pointer from `epoll_ctl` to `epoll_wait`, which orders what it points to. The descriptor was ready before.
#include <pthread.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

static int poller;

static void *reactor(void *unused) {
    struct epoll_event event;
    while (epoll_wait(poller, &event, 1, -1) != 1) {}
    if (*(int *)event.data.ptr != 7) abort();
    return unused;
}

int main(void) {
    poller = epoll_create1(0);
    int ready = eventfd(1, 0);
    pthread_t thread;
    pthread_create(&thread, 0, reactor, 0);
    int *state = malloc(sizeof *state);
    *state = 7;
    epoll_ctl(poller, EPOLL_CTL_ADD, ready, &(struct epoll_event){.events = EPOLLIN, .data.ptr = state});
    return pthread_join(thread, 0);
}
