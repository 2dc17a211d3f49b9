//@ expect: real
//@ stages: explore
//@ args: 0
// A list of settings, split by strsep.
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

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
    long size = 0;
    char *rest = argc > 1 ? strdup(argv[1]) : NULL;
    for (char *item; (item = strsep(&rest, ","));) {
        char *key = strsep(&item, ":");
        if (item && !strcasecmp(key, "cache"))
            size = strtol(item, NULL, 0);
    }
    return run(size == 40961);
}
