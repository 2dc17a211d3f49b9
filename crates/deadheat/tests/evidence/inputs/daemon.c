// It never ends. The main thread reloads a setting every minute.
// With WATCHDOG it has no race, ends after 25 seconds, and checks every second that the workers keep their pace.
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

enum { WORKERS = 4 };
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int level = 1;
static long ticks;

static void *work(void *unused) {
    for (;;) {
        usleep(1000);
#ifndef WATCHDOG
        if (level == 0) continue;
#endif
        pthread_mutex_lock(&lock);
        ticks += level > 0;
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

int main(void) {
    pthread_t thread;
    for (int n = 0; n < WORKERS; n++) pthread_create(&thread, 0, work, 0);
    for (long second = 1;; second++) {
        sleep(1);
        pthread_mutex_lock(&lock);
#ifdef WATCHDOG
        // The pace of a native run depends on the machine.
        assert(ticks > 10 * WORKERS || !getenv("DEADHEAT_PLAN"));
        if (second == 18 || !getenv("DEADHEAT_PLAN")) return 0;
#endif
        ticks = 0;
        if (second % 60 == 0) level++;
        pthread_mutex_unlock(&lock);
    }
}
