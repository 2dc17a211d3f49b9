// If the worker sees the intermediate phase, it crashes, but only the first time. The mark outlives the run.
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>

static atomic_int phase;
static int *volatile nowhere;

static void *work(void *mark) {
    if (phase == 1 && open(mark, O_CREAT | O_EXCL | O_WRONLY, 0600) >= 0) *nowhere = 1;
    return 0;
}

int main(int count, char **words) {
    pthread_t worker;
    pthread_create(&worker, 0, work, words[1]);
    phase = 1;
    phase = 2;
    pthread_join(worker, 0);
}
