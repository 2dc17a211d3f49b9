//@ expect: real
//@ stages: explore
//@ stdin: ab
// Two threads keep a byte each in the same thread-local variable, at the same time; each has its own expression there.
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
static _Thread_local volatile int own;
static pthread_barrier_t both;
static void *keep(void *p)
{
    own = *(char *)p;
    pthread_barrier_wait(&both);
    return (void *)(long)(own * 3);
}
int main(void)
{
    char text[2] = {0};
    pthread_t t;
    void *theirs;
    if (fread(text, 1, 2, stdin) != 2)
        return 0;
    pthread_barrier_init(&both, NULL, 2);
    pthread_create(&t, NULL, keep, text);
    long ours = (long)keep(text + 1);
    pthread_join(t, &theirs);
    if ((long)theirs == 3 * 'Q' && ours == 3 * 'z')
        race();
    return 0;
}
