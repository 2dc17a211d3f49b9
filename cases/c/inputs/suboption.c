//@ expect: real
//@ stages: explore
//@ args: 0
// A setting inside the value of an option.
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
    static char *const names[] = {"ro", "stripe", NULL};
    int stripe = 0;
    for (int c; (c = getopt(argc, argv, "o:")) == 'o';)
        for (char *rest = optarg, *value; *rest;)
            if (getsubopt(&rest, names, &value) == 1 && value)
                stripe = atoi(value);
    return run(stripe == 384);
}
