// The main thread frees a job and its counter without waiting for the worker. Annotations hide the race on the counter.
// With an argument, the counter is freed too early for a reason of its own.
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>

void AnnotateIgnoreReadsBegin(const char *, int), AnnotateIgnoreReadsEnd(const char *, int);
void AnnotateIgnoreWritesBegin(const char *, int), AnnotateIgnoreWritesEnd(const char *, int);

struct counter { long *value; };
struct job { long padding[4]; struct counter *counter; };
static _Atomic int has_begun;

static void count(struct counter *counter) {
    AnnotateIgnoreReadsBegin("", 0), AnnotateIgnoreWritesBegin("", 0);
    has_begun = 1;
    sched_yield();
    ++*counter->value;
    AnnotateIgnoreReadsEnd("", 0), AnnotateIgnoreWritesEnd("", 0);
}

static void free_counter(struct counter *counter) {
    AnnotateIgnoreWritesBegin("", 0);
    free(counter);
    AnnotateIgnoreWritesEnd("", 0);
}

static void *work(void *job) {
    count(((struct job *)job)->counter);
    return 0;
}

static void free_job(struct job *job, int with_counter) {
    if (with_counter) free_counter(job->counter);
    free(job);
}

int main(int count, char **words) {
    static long value;
    struct job *job = malloc(sizeof *job);
    struct counter *counter = job->counter = malloc(sizeof *counter);
    counter->value = &value;
    pthread_t worker;
    pthread_create(&worker, 0, work, job);
    while (!__c11_atomic_load(&has_begun, __ATOMIC_RELAXED)) {}
    free_job(job, count == 1);
    if (count > 1) free_counter(counter);
    pthread_join(worker, 0);
}
