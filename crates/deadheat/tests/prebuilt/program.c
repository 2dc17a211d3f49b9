// Each mode uses the library in another way. Those in capitals have a bug.
#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
void mutex_lock(int *), mutex_unlock(int *), spin_lock(int *), spin_unlock(int *), sleepy_lock(int *), post(int *);
int peek(int *), take(int *);
unsigned long cycles(void);
long mix(int, long, double);

int mode, first, second, data, slot;
pthread_mutex_t posix = PTHREAD_MUTEX_INITIALIZER;

static void nest(void (*lock)(int *), void (*unlock)(int *), int is_reversed) {
    int *outer = is_reversed ? &second : &first, *inner = is_reversed ? &first : &second;
    lock(outer), lock(inner), data++, unlock(inner), unlock(outer);
}

static void work(int is_main) {
    switch (mode) {
    case 'm': nest(mutex_lock, mutex_unlock, 0); break;
    case 's': nest(spin_lock, spin_unlock, 0); break;
    case 'S': nest(sleepy_lock, spin_unlock, is_main); break;
    case 'M':
        mutex_lock(is_main ? &first : &second);
        mutex_lock(is_main ? &second : &first);
        mutex_unlock(&first), mutex_unlock(&second);
        break;
    case 'B':
        if (is_main) mutex_lock(&first);
        pthread_mutex_lock(&posix);
        if (!is_main) mutex_lock(&first);
        pthread_mutex_unlock(&posix), mutex_unlock(&first);
        break;
    case 'R':
        mutex_lock(&first), data++, mutex_unlock(&first);
        if (!is_main) data++;
        break;
    case 'U':
        spin_lock(&first), data++, spin_unlock(&first);
        if (!is_main) data++;
        break;
    case 'h':
        if (is_main) while (!peek(&slot)) sched_yield();
        data++;
        post(&slot);
        break;
    case 'T':
        if (peek(&first) == 0) assert(take(&first) == 0);
        break;
    case 'y':
        for (int round = 0; round < 500000 && is_main; round++) mutex_lock(&first), sched_yield(), mutex_unlock(&first);
        break;
    case 'c':
        for (unsigned long end = cycles() + 1000000; cycles() < end;) sched_yield();
        break;
    }
}

static void *start(void *unused) {
    work(0);
    return unused;
}

int main(int count, char **arguments) {
    pthread_t thread;
    mode = arguments[1][0];
    pthread_create(&thread, 0, start, 0);
    work(1);
    long value = 1;
    for (int step = 0; mode == 'x' && step < 60; step++) value = mix(step, value, 1.5);
    pthread_join(thread, 0);
    if (count > 2) assert(value == atol(arguments[2]));
    printf("%ld\n", value);
}
