//@ expect: real
//@ stages: explore
//@ stdin: a
// Input goes through calls that must be tail calls, more of them than a stack holds.
#include <pthread.h>
#include <stdio.h>

int shared;
static void *worker(void *p)
{
    shared++; // RACE!(a)
    return p;
}
static void race(void)
{
    pthread_t a, b;
    pthread_create(&a, NULL, worker, NULL);
    pthread_create(&b, NULL, worker, NULL);
    pthread_join(a, NULL);
    pthread_join(b, NULL);
}
static __attribute__((noinline)) int down(int c, int left)
{
    if (left == 0) {
        if (c == 'Q')
            race();
        return 0;
    }
    __attribute__((musttail)) return down(c, left - 1);
}
int main(void)
{
    return down(getchar(), 400000);
}
