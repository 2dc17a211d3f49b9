//@ expect: real
// Each worker waits for an eventfd of its own, and reports on a third. One worker's report does not order the other's wait.
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

int after_read, after_epoll;
static int work[4], done;

static void *reads(void *p)
{
    eventfd_t value;
    eventfd_read(work[(long)p], &value);
    after_read++; // RACE!(a)
    eventfd_write(done, 1);
    return 0;
}

static void *polls(void *p)
{
    struct epoll_event event = {EPOLLIN, {.ptr = p}};
    int epoll = epoll_create1(0);
    epoll_ctl(epoll, EPOLL_CTL_ADD, work[(long)p], &event);
    epoll_wait(epoll, &event, 1, -1);
    after_epoll++; // RACE!(b)
    eventfd_write(done, 1);
    close(epoll);
    return 0;
}

int main(void)
{
    pthread_t threads[4];
    done = eventfd(0, 0);
    for (long i = 0; i < 4; i++) {
        work[i] = eventfd(0, 0);
        pthread_create(&threads[i], 0, i < 2 ? reads : polls, (void *)i);
    }
    for (int i = 0; i < 4; i++) {
        eventfd_write(work[i], 1);
        usleep(100);
    }
    for (int i = 0; i < 4; i++)
        pthread_join(threads[i], 0);
    return 0;
}
