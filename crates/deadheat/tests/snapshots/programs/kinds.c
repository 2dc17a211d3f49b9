// One bug of each kind, chosen by the argument.
#define _GNU_SOURCE
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static pthread_mutex_t a = PTHREAD_MUTEX_INITIALIZER, b = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static long visits, seats = 1;
static atomic_int ready, data;
static int *_Atomic shared;

static void *count_locked(void *unused) {
    pthread_setname_np(pthread_self(), "counter");
    pthread_mutex_lock(&a);
    visits++;
    pthread_mutex_unlock(&a);
    return unused;
}

static void *count(void *unused) {
    visits++;
    return unused;
}

__attribute__((noinline)) static int seats_lock(void) { return pthread_mutex_lock(&a) != 0; }
__attribute__((noinline)) static int seats_unlock(void) { return pthread_mutex_unlock(&a) != 0; }

static void *book(void *unused) {
    seats_lock();
    int is_free = seats > 0;
    seats_unlock();
    if (is_free) {
        seats_lock();
        seats--;
        seats_unlock();
    }
    return unused;
}

static void *forwards(void *unused) {
    pthread_mutex_lock(&a);
    pthread_mutex_lock(&b);
    pthread_mutex_unlock(&b);
    pthread_mutex_unlock(&a);
    return unused;
}

static void *backwards(void *unused) {
    pthread_mutex_lock(&b);
    pthread_mutex_lock(&a);
    pthread_mutex_unlock(&a);
    pthread_mutex_unlock(&b);
    return unused;
}

static void *wake(void *unused) {
    ready = 1;
    pthread_cond_signal(&changed);
    return unused;
}

static void *await(void *unused) {
    pthread_mutex_lock(&a);
    while (!ready)
        pthread_cond_wait(&changed, &a);
    pthread_mutex_unlock(&a);
    return unused;
}

static void *beat(void *unused) {
    for (;;)
        usleep(1000);
    return unused;
}

static void *publish(void *unused) {
    shared = calloc(1, sizeof(int));
    return unused;
}

static void *check(void *unused) {
    usleep(10000);
    assert(shared != NULL);
    return unused;
}

static void *use(void *unused) {
    usleep(10000);
    *shared = 1;
    return unused;
}

static void *send_data(void *unused) {
    atomic_store_explicit(&data, 7, memory_order_relaxed);
    atomic_store_explicit(&ready, 1, memory_order_relaxed);
    return unused;
}

static void *receive_data(void *unused) {
    if (atomic_load_explicit(&ready, memory_order_acquire))
        assert(atomic_load_explicit(&data, memory_order_relaxed) == 7);
    return unused;
}

static void *unlock_only(void *unused) {
    pthread_mutex_unlock(&b);
    return unused;
}

static void run(void *(*first)(void *), void *(*second)(void *)) {
    pthread_t one, other;
    pthread_create(&one, NULL, first, NULL);
    pthread_create(&other, NULL, second, NULL);
    pthread_join(one, NULL);
    pthread_join(other, NULL);
}

int main(int argc, char **argv) {
    const char *kind = argv[argc - 1];
    pthread_t heart;
    if (!strcmp(kind, "hang")) pthread_create(&heart, NULL, beat, NULL);
    if (!strcmp(kind, "data-race")) run(count_locked, count);
    if (!strcmp(kind, "atomicity-violation")) run(book, book);
    if (!strcmp(kind, "deadlock")) run(forwards, backwards);
    if (!strcmp(kind, "lost-wakeup") || !strcmp(kind, "hang")) run(wake, await);
    if (!strcmp(kind, "order-violation")) run(publish, check);
    if (!strcmp(kind, "crash")) run(publish, use);
    if (!strcmp(kind, "stale-read")) run(send_data, receive_data);
    if (!strcmp(kind, "sync-misuse")) run(publish, unlock_only);
    if (seats < 0) printf("check failed: %ld seats\n", seats);
    return seats < 0;
}
