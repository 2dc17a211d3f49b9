//@ expect: real
//@ levels: O1 what the calls do is the same at each
// A mutex that passes priorities on guards what is inside it, and nothing else.
#include <pthread.h>

pthread_mutex_t lock;
int inside, outside;

static void *add(void *arg) {
    pthread_mutex_lock(&lock);
    inside++;
    pthread_mutex_unlock(&lock);
    outside = 1; // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_mutexattr_t kind;
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setprotocol(&kind, PTHREAD_PRIO_INHERIT);
    pthread_mutex_init(&lock, &kind);
    pthread_create(&t, 0, add, 0);
    add(0);
    pthread_join(t, 0);
    return inside != 2;
}
