// Races that only a meeting can prove, since the library is called between their accesses. They depend on sleeps and timeouts.
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>
void post(int *);
int peek(int *);

int slot, is_over, unguarded;
atomic_int has_timed_out;

static void *sleep_and_write(void *unused) {
    usleep(500000);
    if (!atomic_load_explicit(&has_timed_out, memory_order_relaxed)) unguarded++;
    post(&slot);
    return unused;
}

// The other access follows the timeout of an event loop.
static void event_loop(void) {
    int ends[2];
    pthread_t thread;
    pipe(ends);
    pthread_create(&thread, 0, sleep_and_write, 0);
    poll(&(struct pollfd){ends[0], POLLIN}, 1, 1000);
    atomic_store_explicit(&has_timed_out, 1, memory_order_relaxed);
    peek(&slot);
    unguarded++;
    pthread_join(thread, 0);
}

static void *work_until_over(void *unused) {
    for (int round = 0; !peek(&is_over); round++) {
        if (round == 3000) unguarded++;
        post(&slot);
    }
    return unused;
}

// The accesses begin late in a stress test that lasts as long as a sleep.
static void stress(void) {
    pthread_t threads[2];
    for (int i = 0; i < 2; i++) pthread_create(&threads[i], 0, work_until_over, 0);
    usleep(100000);
    post(&is_over);
    for (int i = 0; i < 2; i++) pthread_join(threads[i], 0);
}

int main(int count, char **arguments) {
    arguments[1][0] == 'e' ? event_loop() : stress();
}
