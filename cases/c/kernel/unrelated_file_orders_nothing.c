//@ expect: real
// The accesses can never meet, and the use of unrelated files between them must not count as their order.
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <unistd.h>

static atomic_int ready;
int value;
static volatile int sink;

static void *produce(void *unused) {
    value = 1; // RACE!(a)
    atomic_store_explicit(&ready, 1, memory_order_relaxed);
    return unused;
}

int main(void) {
    pthread_t thread;
    struct stat status;
    pthread_create(&thread, NULL, produce, NULL);
    while (!atomic_load_explicit(&ready, memory_order_relaxed)) sched_yield();
    stat("/usr", &status);
    sink = write(open("/dev/null", O_WRONLY), "x", 1);
    sink = value; // RACE!(a)
    pthread_join(thread, NULL);
}
