//@ expect: none
// A timer's handler takes a lock, but only the main thread can run it, and that thread retries its wait and never takes the lock.
#include <assert.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <sys/time.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static sem_t finished;
static int done, shown;

static void tick(int number) {
    pthread_mutex_lock(&lock);
    shown = done;
    pthread_mutex_unlock(&lock);
}

static void *work(void *unused) {
    pthread_mutex_lock(&lock);
    done = 1;
    pthread_mutex_unlock(&lock);
    sem_post(&finished);
    return unused;
}

int main(void) {
    sigset_t alarm;
    sigemptyset(&alarm);
    sigaddset(&alarm, SIGALRM);
    sem_init(&finished, 0, 0);
    pthread_sigmask(SIG_BLOCK, &alarm, NULL);
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    pthread_sigmask(SIG_UNBLOCK, &alarm, NULL);
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = tick}, NULL);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 20000}, {0, 20000}}, NULL);
    while (sem_wait(&finished) != 0) {}
    assert(done);
    pthread_join(worker, NULL);
}
