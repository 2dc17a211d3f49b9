//@ expect: real
//@ stages: explore
//@ args: 0
// Two short options are needed together.
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

int hits;
static void *work(void *p)
{
    hits++; // RACE!(a)
    return p;
}
static int run(int together)
{
    pthread_t t;
    pthread_create(&t, NULL, work, NULL);
    if (together)
        hits++; // RACE!(a)
    return pthread_join(t, NULL);
}
int main(int argc, char **argv)
{
    int fast = 0, jobs = 1;
    for (int c; (c = getopt(argc, argv, "vfj:o:")) != -1;) {
        if (c == 'f')
            fast = 1;
        else if (c == 'j')
            jobs = atoi(optarg);
        else if (c == '?')
            return 0;
    }
    return run(fast && jobs == 417);
}
