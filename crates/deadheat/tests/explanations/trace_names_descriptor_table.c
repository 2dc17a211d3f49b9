// One thread closes a descriptor that another still writes to.
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <unistd.h>

static atomic_int leave;
static int bell;

static void *loop(void *unused) {
    while (!leave) sched_yield();
    close(bell);
    return 0;
}

int main(void) {
    bell = eventfd(0, 0);
    pthread_t thread;
    pthread_create(&thread, 0, loop, 0);
    leave = 1;
    long one = 1;
    write(bell, &one, sizeof one);
    pthread_join(thread, 0);
}
