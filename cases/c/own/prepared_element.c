//@ expect: real
//@ stages: hunt scan
// Each round fills an element for a thread that it has yet to create. What it writes there afterwards is too late.
#include <pthread.h>

struct job {
    int early, late, sum;
} jobs[64];

static void *worker(void *arg) {
    struct job *job = arg;
    job->sum = job->early;
    job->sum += job->late; // RACE!(a)
    return 0;
}

int main(int argc, char **argv) {
    pthread_t t[64];
    for (int i = 0; i < argc + 2; i++) {
        jobs[i].early = i;
        pthread_create(&t[i], 0, worker, &jobs[i]);
        jobs[i].late = i; // RACE!(a)
    }
    for (int i = 0; i < argc + 2; i++)
        pthread_join(t[i], 0);
    return !argv;
}
