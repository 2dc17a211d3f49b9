// A message is counted as dropped while the other thread is inside the lock, and that thread reads the count there.
#include <pthread.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int dropped;
static volatile int sink;

static void *log_twice(void *unused) {
    for (int n = 0; n < 2; n++) {
        if (pthread_mutex_trylock(&lock)) {
            dropped++;
        } else {
            sink = dropped;
            pthread_mutex_unlock(&lock);
        }
    }
    return unused;
}

int main(void) {
    pthread_t first, second;
    pthread_create(&first, NULL, log_twice, NULL);
    pthread_create(&second, NULL, log_twice, NULL);
    pthread_join(first, NULL);
    pthread_join(second, NULL);
}
