//@ expect: real
//@ stages: hunt scan
// An object holds its thread's handle: once that is joined the object is the joiner's, though other threads still run.
#include <pthread.h>
#include <stdlib.h>

struct job {
    pthread_t thread;
    int result, progress;
};
int sum;

static void *worker(void *arg) {
    struct job *job = arg;
    job->progress = 1; // RACE!(a)
    job->result = 42;
    return 0;
}

int main(int argc, char **argv) {
    struct job *jobs[64];
    for (int i = 0; i < argc + 2; i++) {
        struct job *job = calloc(1, sizeof *job);
        jobs[i] = job;
        pthread_create(&job->thread, 0, worker, job);
    }
    for (int i = 0; i < argc + 2; i++) {
        sum += jobs[i]->progress; // RACE!(a)
        pthread_join(jobs[i]->thread, 0);
        sum += jobs[i]->result;
        free(jobs[i]);
    }
    return !argv;
}
