//@ expect: real
//@ stages: hunt scan
// A callee stores what it is given in its caller's object on one of two ways: from then on that is not private.
#include <pthread.h>
#include <stdlib.h>

struct job {
    int *data;
} job;
int spare;

__attribute__((noinline)) void prepare(struct job *to, int *data) {
    if (data)
        to->data = data;
    else
        to->data = &spare, sched_yield();
}

static void *worker(void *arg) {
    *job.data = 1; // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    int *mine = calloc(1, sizeof *mine);
    prepare(&job, mine);
    pthread_create(&t, 0, worker, 0);
    int seen = *mine; // RACE!(a)
    pthread_join(t, 0);
    return seen > 1;
}
