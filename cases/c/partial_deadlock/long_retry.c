//@ expect: none
// In some schedules the only thread that is left retries for five minutes, and then gives up as it should.
#include <pthread.h>
#include <unistd.h>

static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
static int is_open, has_reply;

static void *serve(void *unused) {
    pthread_mutex_lock(&m);
    has_reply = !is_open;
    pthread_mutex_unlock(&m);
    return unused;
}

int main(void) {
    pthread_t server;
    pthread_create(&server, 0, serve, 0);
    usleep(5000);
    pthread_mutex_lock(&m);
    is_open = 1;
    pthread_mutex_unlock(&m);
    pthread_join(server, 0);
    for (int tries = 0; tries < 300; tries++) {
        pthread_mutex_lock(&m);
        int is_done = has_reply;
        pthread_mutex_unlock(&m);
        if (is_done) break;
        sleep(1);
    }
}
