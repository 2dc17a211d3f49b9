//@ expect: real
//@ stages: explore
//@ args: add_1000
// Functions that promise to write no memory, one after the other: each hands its result's expression over all the same.
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

int shared;
static const char *line;

__attribute__((const, noinline)) static int twice(int n) { return 2 * n; }

static void *worker(void *p)
{
    if (!strncmp(line, "add_", 4)) {
        if (twice(atoi(line + 4)) == 9422)
            shared++; // RACE!(a)
    } else if (!strncmp(line, "flush", 5)) {
        return NULL;
    }
    return p;
}
int main(int argc, char **argv)
{
    pthread_t a, b;
    line = argv[argc - 1];
    pthread_create(&a, NULL, worker, NULL);
    pthread_create(&b, NULL, worker, NULL);
    pthread_join(a, NULL);
    pthread_join(b, NULL);
    return 0;
}
