//@ expect: real
//@ stages: explore
//@ args: 0
// argp calls the parser back with an option and its value.
#include <argp.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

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
static int is_eager, depth;
static error_t parse(int key, char *value, struct argp_state *state)
{
    if (key == 500)
        is_eager = !strcasecmp(value, "eager");
    else if (key == 'd')
        depth = atoi(value);
    else if (key != ARGP_KEY_ARG)
        return ARGP_ERR_UNKNOWN;
    return 0;
}
int main(int argc, char **argv)
{
    static struct argp_option options[] = {{"policy", 500, "NAME"}, {"depth", 'd', "N"}, {0}};
    static struct argp parser = {options, parse};
    argp_parse(&parser, argc, argv, ARGP_SILENT, NULL, NULL);
    return run(is_eager && depth == 812);
}
