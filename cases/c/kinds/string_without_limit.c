//@ expect: real
//@ flags: -fno-builtin
// A limit of INT_MAX means the whole string. What lies behind its terminator is not read, so it is not even a candidate.
#include <limits.h>
#include <pthread.h>
#include <string.h>

struct {
    char text[64];
    int count;
} shared = {"abc"};
volatile int limit = INT_MAX, result;

static void *reads(void *p)
{
    int sum = strncmp(shared.text, "abc", INT_MAX); // RACE!(a)
    sum += strncmp("abc", shared.text, limit);      // RACE!(b)
    sum += !memchr(shared.text, 'c', limit);        // RACE!(c)
    sum += strnlen(shared.text, limit);             // RACE!(d)
    result = sum;
    return p;
}

int main(void)
{
    pthread_t t;
    pthread_create(&t, 0, reads, 0);
    shared.count = 1;
    shared.text[0] = 'x'; // RACE!(a) RACE!(b) RACE!(c) RACE!(d)
    return pthread_join(t, 0);
}
