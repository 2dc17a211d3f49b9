//@ expect: real
//@ stages: explore
//@ args: -j2
// The race needs a new option, and also the given one that starts a second thread.
#include <getopt.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

int unlocked, total;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void *work(void *p)
{
    if (unlocked) {
        total++; // RACE!(a)
        return p;
    }
    pthread_mutex_lock(&lock);
    total++;
    pthread_mutex_unlock(&lock);
    return p;
}

int main(int argc, char **argv)
{
    static struct option options[] = {{"mode", 1, 0, 1000}, {"jobs", 1, 0, 'j'}, {0}};
    pthread_t threads[4];
    int jobs = 1;
    for (int option; (option = getopt_long(argc, argv, "j:", options, 0)) != -1;) {
        if (option == 'j')
            jobs = atoi(optarg);
        else if (option == 1000 && !strcmp(optarg, "turbo"))
            unlocked = 1;
        else
            return 2;
    }
    if (jobs < 1 || jobs > 4)
        return 2;
    for (int i = 0; i < jobs; i++)
        pthread_create(&threads[i], 0, work, 0);
    for (int i = 0; i < jobs; i++)
        pthread_join(threads[i], 0);
}
