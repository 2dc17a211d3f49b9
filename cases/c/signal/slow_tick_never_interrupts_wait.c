//@ expect: order
// A 20 ms progress timer may interrupt sem_wait, whose EINTR is taken for success. The program is shorter than one period unless
// its worker is slow.
#include <assert.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/time.h>

static sem_t finished;
static atomic_int checksum;
static volatile sig_atomic_t repaint;

static void tick(int number) { repaint = 1; }

static void *sum(void *unused) {
    for (int i = 1; i <= 4; i++) checksum += i;
    sem_post(&finished);
    return 0;
}

int main(void) {
    struct sigaction action = {.sa_handler = tick};
    sigaction(SIGALRM, &action, 0);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 20000}, {0, 20000}}, 0);
    sem_init(&finished, 0, 0);
    pthread_t worker;
    pthread_create(&worker, 0, sum, 0);
    sem_wait(&finished);
    assert(checksum == 10);
    pthread_join(worker, 0);
}
