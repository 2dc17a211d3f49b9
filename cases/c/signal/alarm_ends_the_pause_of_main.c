//@ expect: none
// Linux gives the alarm to the main thread, whose handler jumps back into main. The worker never gets it, though it does not block it.
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static sigjmp_buf timed_out;
static int rounds;

static void on_alarm(int number) { siglongjmp(timed_out, 1); }

static void *work(void *unused) {
    for (int i = 0; i < 3; i++) {
        pthread_mutex_lock(&lock);
        rounds++;
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

int main(void) {
    static pthread_t worker;
    signal(SIGALRM, on_alarm);
    pthread_create(&worker, NULL, work, NULL);
    if (!sigsetjmp(timed_out, 1)) {
        ualarm(20000, 0);
        for (;;) pause();
    }
    pthread_join(worker, NULL);
}
