// The workers fill the table natively at the same time. If one of them takes all jobs, the other never looks at it.
#include <pthread.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int jobs = 4;
int is_filled;

static void *work(void *unused) {
    for (;;) {
        pthread_mutex_lock(&lock);
        int has_job = jobs-- > 0;
        pthread_mutex_unlock(&lock);
        if (!has_job) return unused;
        if (!is_filled) is_filled = 1;
    }
}

int main(void) {
    pthread_t first, second;
    pthread_create(&first, NULL, work, NULL);
    pthread_create(&second, NULL, work, NULL);
    pthread_join(first, NULL);
    pthread_join(second, NULL);
}
