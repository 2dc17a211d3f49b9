//@ expect: real
//@ stages: explore
//@ stdin: ab
// A byte and a word that the input names: their addresses are never equal, but one may lie in the other.
#include <pthread.h>
#include <stdio.h>

union { long words[256]; char bytes[2048]; } table;
static unsigned char named[2];
static void *set_byte(void *p)
{
    table.bytes[named[0] * 8 + 5] = 1; // RACE!(a)
    return p;
}
int main(void)
{
    pthread_t t;
    if (fread(named, 2, 1, stdin) != 1)
        return 0;
    pthread_create(&t, NULL, set_byte, NULL);
    table.words[named[1]] = 2; // RACE!(a)
    pthread_join(t, NULL);
    return 0;
}
