// A name is taken from the table after its count has reached zero. The check aborts through three logging functions.
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#define KEEP __attribute__((noinline, disable_tail_calls))

KEEP static void emit(const char *text) { fprintf(stderr, "CRITICAL: %s\n", text); raise(SIGTRAP); }
KEEP static void complain(const char *text) { emit(text); }
KEEP static void require(int ok, const char *text) { if (!ok) complain(text); }

struct name { atomic_int holders; };
static pthread_mutex_t table = PTHREAD_MUTEX_INITIALIZER;
static struct name *entry;

KEEP static void hold(struct name *n) { require(atomic_fetch_add(&n->holders, 1) > 0, "holders > 0"); }

KEEP static struct name *intern(void) {
    pthread_mutex_lock(&table);
    struct name *n = entry;
    if (n) hold(n);
    else { n = entry = malloc(sizeof *n); atomic_init(&n->holders, 1); }
    pthread_mutex_unlock(&table);
    return n;
}

KEEP static void drop(struct name *n) {
    if (atomic_fetch_sub(&n->holders, 1) != 1) return;
    pthread_mutex_lock(&table);
    entry = 0;
    pthread_mutex_unlock(&table);
    free(n);
}

static void *churn(void *unused) {
    for (int i = 0; i < 20000; i++) drop(intern());
    return unused;
}

int main(void) {
    pthread_t a, b;
    pthread_create(&a, 0, churn, 0);
    pthread_create(&b, 0, churn, 0);
    pthread_join(a, 0);
    pthread_join(b, 0);
}
