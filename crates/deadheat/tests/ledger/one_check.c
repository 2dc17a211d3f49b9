// Each part that the argument names loses an update, and all of them fail the same check.
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

static const char *parts;
static volatile int hits;
static atomic_int visits;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int balance;

__attribute__((noinline)) static void count_hit(void) { hits = hits + 1; }

__attribute__((noinline)) static void count_visit(void) { visits = visits + 1; }

__attribute__((noinline)) static void deposit(void) {
    pthread_mutex_lock(&lock);
    int seen = balance;
    pthread_mutex_unlock(&lock);
    pthread_mutex_lock(&lock);
    balance = seen + 1;
    pthread_mutex_unlock(&lock);
}

static void *work(void *unused) {
    if (strchr(parts, 'h')) count_hit();
    if (strchr(parts, 'v')) count_visit();
    if (strchr(parts, 'd')) deposit();
    return unused;
}

int main(int count, char **words) {
    pthread_t first, second;
    parts = words[count - 1];
    pthread_create(&first, NULL, work, NULL);
    pthread_create(&second, NULL, work, NULL);
    pthread_join(first, NULL);
    pthread_join(second, NULL);
    return hits + visits + balance != 2 * (int)strlen(parts);
}
