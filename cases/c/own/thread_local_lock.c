//@ expect: real
//@ stages: hunt scan
// A lock of which each thread has its own keeps nobody out.
#include <pthread.h>

__thread pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int count;

static void *worker(void *arg) {
    pthread_mutex_lock(&lock);
    count++; // RACE!(a)
    pthread_mutex_unlock(&lock);
    return arg;
}

int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, worker, 0);
    pthread_create(&u, 0, worker, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return 0;
}
