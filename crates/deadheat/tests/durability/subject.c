// The first letter of the argument, or of $KIND, chooses what two threads do. -DFIXED removes the race on `beans`.
#include <pthread.h>
#include <stdlib.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static volatile int apples, beans, guarded;

static void *count_safely(void *p) {
    pthread_mutex_lock(&lock);
    guarded++;
    pthread_mutex_unlock(&lock);
    return p;
}

static void *count_apples(void *p) {
    apples = 1;
    return p;
}

static void *count_beans(void *p) {
#ifndef FIXED
    beans = 1;
#endif
    return p;
}

int run(const char *argument) {
    char kind = *(argument ? argument : getenv("KIND"));
    if (kind == 's') return 0;
    void *(*count)(void *) = kind == 'a' ? count_apples : kind == 'b' ? count_beans : count_safely;
    pthread_t threads[2];
    for (int i = 0; i < 2; i++) pthread_create(&threads[i], 0, count, 0);
    for (int i = 0; i < 2; i++) pthread_join(threads[i], 0);
    return 0;
}
