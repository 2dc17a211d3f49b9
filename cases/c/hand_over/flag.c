//@ expect: real
//@ stages: hunt scan
// A flag under a lock hands over what was written before it is raised, to who has seen it raised; not what is written later.
#include <pthread.h>

pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int done, ready, late;

__attribute__((noinline)) int is_done(void) {
    pthread_mutex_lock(&lock);
    int seen = done;
    pthread_mutex_unlock(&lock);
    return seen;
}

__attribute__((noinline)) void set_done(int value) {
    pthread_mutex_lock(&lock);
    done = value;
    pthread_mutex_unlock(&lock);
}

static void *reader(void *arg) {
    if (is_done() != 1)
        return arg;
    long sum = ready; // WARN(scan:b) MAY(hunt:c) ordered by the flag
    sum += late;      // RACE!(a)
    return (void *)sum;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, reader, 0);
    ready = 1; // WARN(scan:b) MAY(hunt:c) the same
    set_done(1);
    late = 1; // RACE!(a)
    return pthread_join(t, 0);
}
