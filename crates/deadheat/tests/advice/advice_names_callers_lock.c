// `submit` touches the request after it has unlocked `engine`. Taking `bookkeeping` in the other thread would deadlock.
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

struct request { int pending, deadline; };
static pthread_mutex_t engine = PTHREAD_MUTEX_INITIALIZER, bookkeeping = PTHREAD_MUTEX_INITIALIZER;
static struct request *slot;

static int submit(struct request *r) {
    pthread_mutex_lock(&engine);
    slot = r;
    pthread_mutex_unlock(&engine);
    r->pending = 1;
    r->deadline = 30;
    return r->pending;
}

static void *loop(void *unused) {
    for (;;) {
        pthread_mutex_lock(&engine);
        struct request *r = slot;
        pthread_mutex_unlock(&engine);
        if (r) { r->pending = 0; return unused; }
        usleep(100);
    }
}

int main(void) {
    pthread_t t;
    struct request *r = calloc(1, sizeof *r);
    pthread_create(&t, 0, loop, 0);
    pthread_mutex_lock(&bookkeeping);
    submit(r);
    pthread_join(t, 0);
    pthread_mutex_unlock(&bookkeeping);
    free(r);
}
