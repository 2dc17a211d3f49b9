// The tasks of a pool add to a total without a lock. A worker that never has to wait for its turn would take them all.
#include <pthread.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static int tasks, is_closed;
int total;

static void *work(void *unused) {
    for (;;) {
        pthread_mutex_lock(&lock);
        while (!tasks && !is_closed) pthread_cond_wait(&changed, &lock);
        int has_task = tasks > 0;
        tasks -= has_task;
        pthread_mutex_unlock(&lock);
        if (!has_task) return unused;
        total++;
    }
}

int main(void) {
    pthread_t workers[3];
    for (int n = 0; n < 3; n++) pthread_create(&workers[n], NULL, work, NULL);
    for (int n = 0; n < 8; n++) {
        pthread_mutex_lock(&lock);
        tasks++;
        is_closed = n == 7;
        pthread_mutex_unlock(&lock);
        (n == 7 ? pthread_cond_broadcast : pthread_cond_signal)(&changed);
    }
    for (int n = 0; n < 3; n++) pthread_join(workers[n], NULL);
}
