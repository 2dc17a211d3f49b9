//@ expect: none
//@ stages: scan
// The loop that joins counts down, and makes as many rounds as the one that created.
#include <pthread.h>

int total;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void *worker(void *arg) {
    pthread_mutex_lock(&lock);
    total++;
    pthread_mutex_unlock(&lock);
    return arg;
}

int main(int argc, char **argv) {
    pthread_t t[64];
    int n = argc + 3;
    for (int i = 0; i < n; i++)
        pthread_create(&t[i], 0, worker, argv);
    for (int i = n - 1; i >= 0; i--)
        pthread_join(t[i], 0);
    return total < 0;
}
