// `shut_down` reads `members` before the thread has enrolled, and skips the stop.
#include <pthread.h>
#include <stdatomic.h>

static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t c = PTHREAD_COND_INITIALIZER;
static atomic_int members;
static int stopped;

static void *serve(void *unused) {
    atomic_fetch_add(&members, 1);
    pthread_mutex_lock(&m);
    while (!stopped) pthread_cond_wait(&c, &m);
    pthread_mutex_unlock(&m);
    return unused;
}

static void shut_down(void) {
    if (atomic_load(&members) == 0) return;
    pthread_mutex_lock(&m);
    stopped = 1;
    pthread_cond_broadcast(&c);
    pthread_mutex_unlock(&m);
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, serve, 0);
    shut_down();
    pthread_join(t, 0);
}
