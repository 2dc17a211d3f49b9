//@ expect: crash
//@ frontends: gcc clang
// A statement reads live blocks a hundred thousand times, and then one between them that was freed.
#include <stdlib.h>

long *blocks[300];
volatile long sum;

__attribute__((noinline)) void add(long *block) { sum += block[3]; }

int main(void) {
    for (int i = 0; i < 300; i++)
        blocks[i] = calloc(4, sizeof(long));
    for (int i = 0; i < 100000; i++)
        add(blocks[i % 300]);
    free(blocks[150]);
    add(blocks[150]);
    return 0;
}
