//@ expect: none
// The lock word of a free mutex with a priority ceiling is not zero.
#include <assert.h>
#include <pthread.h>

pthread_mutex_t lock;
int count;

static void *add(void *arg) {
    // Only threads of real-time priority may be let in.
    if (pthread_mutex_lock(&lock) == 0) {
        count++;
        pthread_mutex_unlock(&lock);
    }
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_mutexattr_t kind;
    int ceiling;
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setprotocol(&kind, PTHREAD_PRIO_PROTECT);
    pthread_mutexattr_setprioceiling(&kind, 5);
    pthread_mutex_init(&lock, &kind);
    assert(pthread_mutex_setprioceiling(&lock, 7, &ceiling) == 0 && ceiling == 5);
    pthread_create(&t, 0, add, 0);
    add(0);
    pthread_join(t, 0);
    assert(pthread_mutex_getprioceiling(&lock, &ceiling) == 0 && ceiling == 7);
    return pthread_mutex_destroy(&lock);
}
