// One bug of each kind. The compiler's -DBUG names the function that main calls.
#include <assert.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

pthread_mutex_t a = PTHREAD_MUTEX_INITIALIZER, b = PTHREAD_MUTEX_INITIALIZER;

static void both(void *(*one)(void *), void *(*other)(void *)) {
    pthread_t t, u;
    pthread_create(&t, 0, one, 0);
    pthread_create(&u, 0, other, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
}

int counter, after;
static void *count(void *unused) {
    counter = 1; // RACE
    after = 2; // AFTER RACE
    return unused;
}
static void *peek(void *unused) {
    return counter ? unused : &after; // PEEK
}
void race(void) { both(count, peek); }

int balance;
static void *deposit(void *unused) {
    pthread_mutex_lock(&a); // FIRST LOCK
    int old = balance;
    pthread_mutex_unlock(&a); // FIRST UNLOCK
    pthread_mutex_lock(&a); // GAP
    balance = old + 1; // AFTER GAP
    pthread_mutex_unlock(&a); // SECOND UNLOCK
    return unused;
}
void atomicity(void) {
    both(deposit, deposit);
    exit(balance != 2);
}

atomic_int ready;
static void *prepare(void *unused) {
    ready = 1;
    return unused;
}
static void *use(void *unused) {
    usleep(1000);
    int seen = ready; // TOO EARLY
    assert(seen);
    return unused;
}
void order(void) { both(prepare, use); }

static void *forward(void *unused) {
    pthread_mutex_lock(&a);
    pthread_mutex_lock(&b); // FORWARD
    pthread_mutex_unlock(&b);
    pthread_mutex_unlock(&a);
    return unused;
}
static void *backward(void *unused) {
    pthread_mutex_lock(&b);
    pthread_mutex_lock(&a); // BACKWARD
    pthread_mutex_unlock(&a);
    pthread_mutex_unlock(&b);
    return unused;
}
void deadlock(void) { both(forward, backward); }

atomic_int letters, parked, was_read;
sem_t bell;
static void *reader(void *unused) {
    if (!letters) {
        parked = 1;
        sem_wait(&bell); // SLEEPS
    }
    was_read = 1;
    return unused;
}
void hang(void) {
    pthread_t t;
    sem_init(&bell, 0, 0);
    pthread_create(&t, 0, reader, 0);
    letters = 1;
    if (parked) sem_post(&bell);
    while (!was_read) usleep(10000);
    pthread_join(t, 0);
}

int *block, kept;
static void *look(void *unused) {
    pthread_mutex_lock(&a);
    kept = *block; // FREED
    pthread_mutex_unlock(&a);
    return unused;
}
static void *drop(void *unused) {
    usleep(1000);
    pthread_mutex_lock(&a);
    free(block);
    pthread_mutex_unlock(&a);
    return unused;
}
void use_after_free(void) {
    block = calloc(1, sizeof *block);
    both(look, drop);
}

atomic_int data, flag;
static void *publish(void *unused) {
    atomic_store_explicit(&data, 1, memory_order_relaxed);
    atomic_store_explicit(&flag, 1, memory_order_relaxed);
    return unused;
}
static void *consume(void *unused) {
    if (!atomic_load_explicit(&flag, memory_order_relaxed)) return unused;
    int seen = atomic_load_explicit(&data, memory_order_relaxed); // STALE
    assert(seen);
    return unused;
}
void stale_read(void) { both(publish, consume); }

int main(void) {
    BUG();
    return 0;
}
