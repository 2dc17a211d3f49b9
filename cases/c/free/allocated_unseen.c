//@ expect: none
// A freed block's address is given out again behind the runtime's back, as to a library that is bound to the C library itself.
#include <stdlib.h>

void *__libc_malloc(size_t);
void *volatile block, *volatile behind;

int main(void) {
    block = malloc(100000);
    behind = malloc(10);
    free(block);
    block = __libc_malloc(100000);
    free(block);
    return 0;
}
