//@ expect: real
//@ stages: explore
//@ args: 0
// The input names the slot that is read, and the fixed one is written later.
#include <pthread.h>
#include <stdlib.h>

long *slots, seen;
static void *work(void *p)
{
    slots[613] = 1; // RACE!(a)
    return p;
}
int main(int argc, char **argv)
{
    unsigned long which = argc > 1 ? strtoul(argv[1], NULL, 10) : 0;
    pthread_t t;
    slots = calloc(1000, sizeof *slots);
    pthread_create(&t, NULL, work, NULL);
    if (which < 1000)
        seen = slots[which]; // RACE!(a)
    return pthread_join(t, NULL);
}
