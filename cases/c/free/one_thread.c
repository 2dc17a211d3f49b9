//@ expect: crash
// A block is written after it was freed in a program that has one schedule.
#include <stdlib.h>

long *volatile block;

int main(void) {
    block = calloc(8, sizeof *block);
    free(block);
    block[5] = 1;
    return 0;
}
