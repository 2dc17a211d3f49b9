// A worker that starts before `main` goes on checks seven settings, and fails if one is not 0. The first run of a test does not
// have that schedule, so it reads none of them.
#include "limit.h"
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

extern const int table[];
int shared(void);
static atomic_int is_started, payload, is_published;
volatile int counter, zero;

__attribute__((noinline)) static int function(void) { return zero + 0; }

__attribute__((noinline)) static void check(const char *argument)
{
    FILE *file = fopen("data", "r");
    int data = fgetc(file) - '0';
    fclose(file);
    assert(function() + limit() + table[zero] + data + shared() + atoi(argument) + atoi(getenv("SETTING")) == 0);
    if (getenv("RACE")) counter++;
}

static void *worker(void *argument)
{
    if (!atomic_load_explicit(&is_started, memory_order_relaxed)) check(argument);
    if (atomic_load_explicit(&is_published, memory_order_relaxed))
        assert(atomic_load_explicit(&payload, memory_order_relaxed));
    return 0;
}

int main(int count, char **words)
{
    pthread_t thread;
    pthread_create(&thread, 0, worker, words[1]);
    atomic_store_explicit(&is_started, 1, memory_order_relaxed);
    counter++;
    atomic_store_explicit(&payload, 1, memory_order_relaxed);
    atomic_store_explicit(&is_published, 1, memory_order_relaxed);
    pthread_join(thread, 0);
}
