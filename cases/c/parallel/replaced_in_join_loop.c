//@ expect: real
//@ stages: hunt scan
// The loop that joins the threads also starts their successors, which run on after it.
#include <pthread.h>

int total;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void *worker(void *arg) {
    pthread_mutex_lock(&lock);
    total++; // RACE!(a)
    pthread_mutex_unlock(&lock);
    return arg;
}

int main(int argc, char **argv) {
    pthread_t t[64];
    int n = argc + 2;
    for (int i = 0; i < n; i++)
        pthread_create(&t[i], 0, worker, argv);
    for (int round = 0; round < 2; round++)
        for (int i = 0; i < n; i++) {
            pthread_join(t[i], 0);
            pthread_create(&t[i], 0, worker, argv);
        }
    int seen = total; // RACE!(a)
    for (int i = 0; i < n; i++)
        pthread_join(t[i], 0);
    return seen < 0 || total < 0;
}
