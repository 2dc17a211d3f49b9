// Function instances in any number, in two threads, of 64 functions: which of them is told by the bits of a number.
//   instances plain|locked|signalling NUMBER BITS
// plain: nothing happens in them; locked: each is called under a lock; signalling: each posts a semaphore, and so has a span of
// time of its own.
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>

static char kind;
static long number;
static unsigned long bits;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static sem_t posted;

#define EIGHT(F, a) F(a##0) F(a##1) F(a##2) F(a##3) F(a##4) F(a##5) F(a##6) F(a##7)
#define ALL(F) EIGHT(F, 0) EIGHT(F, 1) EIGHT(F, 2) EIGHT(F, 3) EIGHT(F, 4) EIGHT(F, 5) EIGHT(F, 6) EIGHT(F, 7)
#define DEFINE(n) static void f##n(long *sum) { *sum += n; if (kind == 's') sem_post(&posted); }
#define NAME(n) f##n,
ALL(DEFINE)
static void (*const functions[])(long *) = {ALL(NAME)};

static void *work(void *sum)
{
    for (long made = 0, next = 0; made < number / 2; next++) {
        if (!(bits >> next % 64 & 1))
            continue;
        if (kind == 'l')
            pthread_mutex_lock(&lock);
        functions[next % 64](sum);
        if (kind == 'l')
            pthread_mutex_unlock(&lock);
        made++;
    }
    return NULL;
}

int main(int argc, char **argv)
{
    if (argc != 4)
        return 2;
    kind = argv[1][0];
    number = atol(argv[2]), bits = strtoul(argv[3], NULL, 10) | 1;
    sem_init(&posted, 0, 0);
    static long sums[2][8];
    pthread_t other;
    pthread_create(&other, NULL, work, sums[1]);
    work(sums[0]);
    return pthread_join(other, NULL);
}
