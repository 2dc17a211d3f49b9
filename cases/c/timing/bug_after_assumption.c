//@ expect: timing(100) atomicity
// The timing assumption ends many runs before they reach the bug.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static atomic_int done;

static void *work(void *unused) {
    atomic_store(&done, 1);
    return unused;
}

static atomic_int seats = 1;

static void *book(void *unused) {
    if (atomic_load(&seats) > 0)
        atomic_fetch_sub(&seats, 1);
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    usleep(100 * 1000);
    assert(atomic_load(&done));
    pthread_join(worker, NULL);
    pthread_t first, second;
    pthread_create(&first, NULL, book, NULL);
    pthread_create(&second, NULL, book, NULL);
    pthread_join(first, NULL);
    pthread_join(second, NULL);
    assert(atomic_load(&seats) == 0);
}
