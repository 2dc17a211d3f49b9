//@ expect: real
//@ stages: hunt scan
// A further thread's handle takes the place of the first one's, which nobody can join then.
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
    int n = argc + 3;
    for (int i = 0; i < n; i++)
        pthread_create(&t[i], 0, worker, argv);
    pthread_create(&t[0], 0, worker, argv);
    for (int i = 0; i < n; i++)
        pthread_join(t[i], 0);
    return total < 0; // RACE!(a)
}
