// The argument chooses a scenario. Its comment gives the number of bugs.
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#define OUTLINE __attribute__((noinline))
typedef void *(*start)(void *);

static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
int a, b, seats = 1, balance = 1, *volatile slot;
struct { int hits, misses; } stats;
struct { int items[8], tail, size; long pushed; } queue;

// 2: on one line.
static void *line(void *p) { a++; b++; return p; }

// 2: members of one structure in one function.
static void *members(void *p) {
    stats.hits++;
    stats.misses++;
    return p;
}

// 1 each: a helper with two callers.
OUTLINE static void bump(int *counter) { ++*counter; }
static void *bump_a(void *p) { bump(&a); return p; }
static void *bump_b(void *p) { bump(&b); return p; }
// 2: both of them in one run.
static void *bump_both(void *p) { bump_a(p); return bump_b(p); }

// 1: `push` lacks the lock.
OUTLINE static void push(int item) {
    queue.items[queue.tail % 8] = item;
    queue.tail++;
    queue.size++;
    queue.pushed++;
}
static void *producer(void *p) { push(1); return p; }
static void *consumer(void *p) {
    pthread_mutex_lock(&m);
    if (queue.size > 0) { queue.size--; p = (void *)(long)queue.items[--queue.tail]; }
    pthread_mutex_unlock(&m);
    return p;
}

// 2: two functions each forget the lock of one variable.
static void *careful(void *p) { pthread_mutex_lock(&m); a++; pthread_mutex_unlock(&m); return p; }
static void *careless(void *p) { a += 2; return p; }
static void *hasty(void *p) { a += 3; return p; }

// 1 each: check, then act, through lock wrappers; one assertion checks both.
OUTLINE static void take(void) { pthread_mutex_lock(&m); assert(seats < 9); }
OUTLINE static void give(void) { pthread_mutex_unlock(&m); }
static void *book(void *p) {
    take(); int left = seats; give();
    if (left) { take(); seats--; give(); }
    return p;
}
static void *withdraw(void *p) {
    take(); int left = balance; give();
    if (left) { take(); balance--; give(); }
    return p;
}

// 1: a race that fails a check elsewhere.
static void *fill(void *p) { slot = &a; return p; }
OUTLINE static int is_filled(void) { return slot != 0; }
static void *use(void *p) { b = !is_filled(); return p; }

static const struct { const char *name; start threads[3]; } scenarios[] = {
    {"line", {line, line}},       {"members", {members, members}},
    {"a", {bump_a, bump_a}},      {"b", {bump_b, bump_b}},
    {"push", {producer, producer}}, {"queue", {producer, producer, consumer}},
    {"forgetful", {careful, careless, hasty}},
    {"book", {book, book}},       {"withdraw", {withdraw, withdraw}},
    {"slot", {fill, use}},        {"both", {bump_both, bump_both}},
};

int main(int argc, char **argv) {
    int n = 0;
    while (strcmp(scenarios[n].name, argv[1])) n++;
    pthread_t threads[3];
    for (int i = 0; i < 3 && scenarios[n].threads[i]; i++) pthread_create(&threads[i], 0, scenarios[n].threads[i], 0);
    for (int i = 0; i < 3 && scenarios[n].threads[i]; i++) pthread_join(threads[i], 0);
    assert(seats >= 0 && balance >= 0);
    if (scenarios[n].threads[0] == fill && b) abort();
}
