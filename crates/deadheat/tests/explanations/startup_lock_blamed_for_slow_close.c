// A broadcast comes before its wait under the default schedule. Any delay at the unrelated registry avoids that.
#include <assert.h>
#include <pthread.h>
#include <time.h>

static pthread_mutex_t registry = PTHREAD_MUTEX_INITIALIZER, line = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static int users, closed;

static void enrol(void) {
    pthread_mutex_lock(&registry);
    users++;
    pthread_mutex_unlock(&registry);
}

static void *housekeeper(void *unused) {
    enrol();
    return 0;
}

static void *redial(void *unused) {
    pthread_mutex_lock(&line);
    do {
        struct timespec retry;
        clock_gettime(CLOCK_REALTIME, &retry);
        retry.tv_sec += 3;
        pthread_cond_timedwait(&changed, &line, &retry);
    } while (!closed);
    pthread_mutex_unlock(&line);
    return 0;
}

static void hang_up(pthread_t dialler) {
    pthread_mutex_lock(&line);
    closed = 1;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&line);
    pthread_join(dialler, 0);
}

int main(void) {
    pthread_t keeper, dialler;
    pthread_create(&keeper, 0, housekeeper, 0);
    enrol();
    pthread_create(&dialler, 0, redial, 0);
    enrol();
    time_t before = time(0);
    hang_up(dialler);
    assert(time(0) - before < 2);
    pthread_join(keeper, 0);
}
