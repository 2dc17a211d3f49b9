//@ expect: atomicity
// Most schedules end the sleep while the spinners could run, but the bug does not need that.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static atomic_int go;
static atomic_int seats = 1;

static void *book(void *unused) {
    while (!atomic_load(&go))
        sched_yield();
    if (atomic_load(&seats) > 0)
        atomic_fetch_sub(&seats, 1);
    return unused;
}

int main(void) {
    pthread_t first, second;
    pthread_create(&first, NULL, book, NULL);
    pthread_create(&second, NULL, book, NULL);
    usleep(100 * 1000);
    atomic_store(&go, 1);
    pthread_join(first, NULL);
    pthread_join(second, NULL);
    assert(atomic_load(&seats) == 0);
}
