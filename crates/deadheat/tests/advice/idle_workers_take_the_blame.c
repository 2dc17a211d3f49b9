// The main thread waits for `finished` without testing a condition. The idle workers wait correctly.
#include <pthread.h>
#include <unistd.h>

static pthread_mutex_t pool = PTHREAD_MUTEX_INITIALIZER, tally = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t has_work = PTHREAD_COND_INITIALIZER, finished = PTHREAD_COND_INITIALIZER;
static int queued, closing, crunched;
enum { JOBS = 4 };

static void crunch(void) {
    usleep(2000);
    pthread_mutex_lock(&tally);
    if (++crunched == JOBS) pthread_cond_signal(&finished);
    pthread_mutex_unlock(&tally);
}

static void *worker(void *unused) {
    for (;;) {
        pthread_mutex_lock(&pool);
        while (!queued && !closing) pthread_cond_wait(&has_work, &pool);
        if (!queued) { pthread_mutex_unlock(&pool); return unused; }
        queued--;
        pthread_mutex_unlock(&pool);
        crunch();
    }
}

int main(void) {
    pthread_t crew[2];
    for (int i = 0; i < 2; i++) pthread_create(&crew[i], 0, worker, 0);
    for (int i = 0; i < JOBS; i++) {
        pthread_mutex_lock(&pool);
        queued++;
        pthread_cond_signal(&has_work);
        pthread_mutex_unlock(&pool);
    }
    pthread_mutex_lock(&tally);
    pthread_cond_wait(&finished, &tally);
    pthread_mutex_unlock(&tally);
    pthread_mutex_lock(&pool);
    closing = 1;
    pthread_cond_broadcast(&has_work);
    pthread_mutex_unlock(&pool);
    for (int i = 0; i < 2; i++) pthread_join(crew[i], 0);
}
