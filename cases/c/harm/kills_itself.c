//@ expect: crash
// A supervisor that sees a half-updated heartbeat takes the worker for dead, and kills its own process.
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

static atomic_int started, finished;

static void *supervise(void *unused) {
    if (started != finished) kill(getpid(), SIGKILL);
    return unused;
}

int main(void) {
    pthread_t supervisor;
    pthread_create(&supervisor, 0, supervise, 0);
    started++;
    finished++;
    pthread_join(supervisor, 0);
}
