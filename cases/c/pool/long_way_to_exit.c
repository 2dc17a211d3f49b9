//@ expect: real
//@ levels: O1 the length of the run is the question
// A worker looks at a flag without its lock. The flag is set some twenty thousand scheduling points later, under the lock
// that the worker takes next: it has to be held back for all of them.
#include <pthread.h>
#include <unistd.h>

pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER, other = PTHREAD_MUTEX_INITIALIZER;
pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
int leave;

static void work(int rounds) {
    for (int i = 0; i < rounds; i++) {
        pthread_mutex_lock(&other);
        pthread_mutex_unlock(&other);
    }
}

static void *worker(void *arg) {
    if (leave) // RACE!(a)
        return arg;
    pthread_mutex_lock(&lock);
    while (!leave)
        pthread_cond_wait(&changed, &lock);
    pthread_mutex_unlock(&lock);
    return arg;
}

int main(void) {
    work(7000);
    pthread_t t;
    pthread_create(&t, 0, worker, 0);
    usleep(1000);
    work(7000);
    pthread_mutex_lock(&lock);
    leave = 1; // RACE!(a)
    pthread_mutex_unlock(&lock);
    pthread_cond_signal(&changed);
    return pthread_join(t, 0);
}
