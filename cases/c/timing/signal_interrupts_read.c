//@ expect: order
// A thread asks for a progress report after 50 ms, and the reader does not retry after EINTR. That is no assumption of the test.
#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

static int ends[2];
static pthread_t reader;

static void show_progress(int number) { (void)number; }

static void *answer(void *unused) { return write(ends[1], "y", 1) == 1 ? unused : 0; }

static void *ask_for_progress(void *unused) {
    usleep(50000);
    pthread_kill(reader, SIGUSR1);
    return unused;
}

int main(void) {
    sigaction(SIGUSR1, &(struct sigaction){.sa_handler = show_progress}, 0);
    if (pipe(ends)) return 2;
    reader = pthread_self();
    pthread_t helper, timer;
    pthread_create(&timer, 0, ask_for_progress, 0);
    pthread_create(&helper, 0, answer, 0);
    char reply = 0;
    assert(read(ends[0], &reply, 1) == 1);
    pthread_join(helper, 0);
    pthread_join(timer, 0);
}
