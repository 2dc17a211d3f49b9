//@ expect: real
//@ stages: explore
//@ args: 0
// Under the default schedule the first worker takes every job, and if they take turns it takes both of these.
#include <pthread.h>
#include <string.h>

int jobs = 6, counts, total;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static int take_job(void)
{
    pthread_mutex_lock(&lock);
    int job = jobs ? jobs-- : 0;
    pthread_mutex_unlock(&lock);
    return job;
}

static void *work(void *p)
{
    for (int job; (job = take_job());)
        if (counts && (job == 6 || job == 4))
            total += job; // RACE!(a)
    return p;
}

int main(int argc, char **argv)
{
    pthread_t threads[2];
    counts = argc > 1 && !strcmp(argv[1], "--count");
    for (int i = 0; i < 2; i++)
        pthread_create(&threads[i], 0, work, 0);
    for (int i = 0; i < 2; i++)
        pthread_join(threads[i], 0);
}
