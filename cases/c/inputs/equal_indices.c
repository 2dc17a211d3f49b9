//@ expect: real
//@ stages: explore
//@ stdin: abcdefgh
// Each thread counts in the slot that the input names. No branch asks whether the two are one.
#include <pthread.h>
#include <stdio.h>

int slots[1000];
static void *count(void *p)
{
    slots[*(unsigned *)p % 1000]++; // RACE!(a)
    return p;
}
static void *count_mirrored(void *p)
{
    slots[999 - *(unsigned *)p % 1000]++; // RACE!(a)
    return p;
}
int main(void)
{
    unsigned named[2];
    pthread_t a, b;
    if (fread(named, sizeof named, 1, stdin) != 1)
        return 0;
    pthread_create(&a, NULL, count, named);
    pthread_create(&b, NULL, count_mirrored, named + 1);
    pthread_join(a, NULL);
    pthread_join(b, NULL);
    return 0;
}
