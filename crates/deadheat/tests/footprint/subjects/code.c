// Each argument names a test that uses one kind of code or data.
#include "limit.h"
#include <assert.h>
#include <dlfcn.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define APART __attribute__((noinline))

extern const int table[];
int foreign(void), shared(void), unused_shared(void), prebuilt(void);
int optional(void) __attribute__((weak));
static pthread_mutex_t first, second;
static atomic_int is_started;
volatile int sink;

APART static void function(void) { sink = 100; }
APART static void locking(void) { pthread_mutex_lock(&first); }
APART void other_locking(void) { pthread_mutex_lock(&second); }
APART static void ordering(void) { atomic_store_explicit(&is_started, 1, memory_order_release); }
APART static void inlining(void) { sink = limit(); }
APART static void string(void) { puts("a string"); }
APART static void asserting(void) { assert(sink == 0); }
APART static void weak(void) { sink = optional ? optional() : 0; }
APART __attribute__((weak)) int overridden(void) { return 1; }
APART static void rare(void) { puts("rare"); }

static void *worker(void *unused)
{
    if (!is_started) rare();
    return unused;
}

APART static void threads(void)
{
    pthread_t thread;
    pthread_create(&thread, 0, worker, 0);
    is_started = 1;
    pthread_join(thread, 0);
}

APART static void plugin(const char *name)
{
    void *library = dlopen(name, RTLD_NOW);
    if (library) sink = ((int (*)(void))dlsym(library, "plugged"))();
}

APART static void child(void)
{
    if (fork() == 0) execl("./child", "child", (char *)0);
    wait(0);
}

int main(int count, char **words)
{
#define ON(name) if (strcmp(words[1], #name) == 0)
    ON(function) function();
    ON(locking) locking();
    ON(ordering) ordering();
    ON(inlining) inlining();
    ON(string) string();
    ON(asserting) asserting();
    ON(weak) weak();
    ON(overridden) sink = overridden();
    ON(threads) threads();
    ON(table) sink = table[count];
    ON(foreign) sink = foreign();
    ON(shared) sink = shared();
    ON(prebuilt) sink = prebuilt();
    ON(plugin) plugin(words[2]);
    ON(child) child();
}
