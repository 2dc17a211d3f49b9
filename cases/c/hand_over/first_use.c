//@ expect: real
//@ stages: hunt scan
// What is only written where it is found unset under a lock is not written after that test; a look before the test races.
#include <pthread.h>

pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int table, *made, *checked_twice;

static void *worker(void *arg) {
    pthread_mutex_lock(&lock);
    if (!made)
        made = &table; // WARN(scan:b) MAY(hunt:c) ordered by its value
    pthread_mutex_unlock(&lock);
    int *mine = made; // WARN(scan:b) MAY(hunt:c) the same
    if (!checked_twice) { // RACE!(a)
        pthread_mutex_lock(&lock);
        if (!checked_twice)
            checked_twice = &table; // RACE!(a)
        pthread_mutex_unlock(&lock);
    }
    return mine;
}

int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, worker, 0);
    pthread_create(&u, 0, worker, 0);
    return pthread_join(t, 0) + pthread_join(u, 0);
}
