//@ expect: deadlock
// A watchdog ends the process when its threads are stuck: what is told is that they are.
#include <pthread.h>
#include <unistd.h>

pthread_mutex_t a = PTHREAD_MUTEX_INITIALIZER, b = PTHREAD_MUTEX_INITIALIZER;

static void *other(void *arg) {
    usleep(10000);
    pthread_mutex_lock(&b);
    pthread_mutex_lock(&a); // RACE!(cycle)
    pthread_mutex_unlock(&a);
    pthread_mutex_unlock(&b);
    return arg;
}

int main(void) {
    pthread_t t;
    alarm(30);
    pthread_create(&t, 0, other, 0);
    pthread_mutex_lock(&a);
    pthread_mutex_lock(&b); // RACE!(cycle)
    pthread_mutex_unlock(&b);
    pthread_mutex_unlock(&a);
    return pthread_join(t, 0);
}
