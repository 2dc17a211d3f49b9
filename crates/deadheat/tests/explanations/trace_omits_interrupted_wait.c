// A timer signal ends a `sem_wait`, whose result is ignored.
#include <assert.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/time.h>

static sem_t rendered;
static atomic_int rows;

static void sample(int number) {}

static void *render(void *unused) {
    for (int i = 0; i < 20; i++) rows++;
    sem_post(&rendered);
    return 0;
}

static void collect(void) { sem_wait(&rendered); }

int main(void) {
    struct sigaction action = {.sa_handler = sample};
    sigaction(SIGALRM, &action, 0);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 100}, {0, 100}}, 0);
    sem_init(&rendered, 0, 0);
    for (int page = 1; page <= 8; page++) {
        pthread_t painter;
        pthread_create(&painter, 0, render, 0);
        collect();
        assert(rows == 20 * page);
        pthread_join(painter, 0);
    }
}
