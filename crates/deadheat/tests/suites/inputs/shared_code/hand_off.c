// With an argument, the reader waits for the flag before it reads the result.
#include <pthread.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int is_ready;
int result;

static void *compute(void *unused) {
    result = 1;
    pthread_mutex_lock(&lock);
    is_ready = 1;
    pthread_mutex_unlock(&lock);
    return unused;
}

int main(int argc, char **argv) {
    pthread_t worker;
    pthread_create(&worker, 0, compute, 0);
    for (int may_read = argc == 1; !may_read; pthread_mutex_unlock(&lock)) {
        pthread_mutex_lock(&lock);
        may_read = is_ready;
    }
    volatile int seen = result;
    return pthread_join(worker, 0);
}
