//@ expect: real
//@ stages: explore
//@ args: 0
// One thread writes the slot that the input names, the other a fixed one.
#include <pthread.h>
#include <stdlib.h>

int slots[4096];
static void *work(void *p)
{
    slots[*(unsigned *)p % 4096] = 1; // RACE!(a)
    return p;
}
int main(int argc, char **argv)
{
    unsigned which = argc > 1 ? atoi(argv[1]) : 0;
    pthread_t t;
    pthread_create(&t, NULL, work, &which);
    slots[3077] = 2; // RACE!(a)
    return pthread_join(t, NULL);
}
