//@ expect: real
//@ stages: explore
//@ args: 0
// A long option whose name is longer than an argument may grow.
#include <getopt.h>
#include <inttypes.h>
#include <pthread.h>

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
    static const struct option options[] = {
        {"verbose", no_argument, 0, 1}, {"compaction-threshold", required_argument, 0, 2}, {0}};
    intmax_t threshold = 0;
    for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;)
        if (c == 2)
            threshold = strtoimax(optarg, NULL, 10);
    return run(threshold == -65000);
}
