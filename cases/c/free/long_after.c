//@ expect: crash
// A large block is copied from its middle after thousands of other blocks came and went.
#include <malloc.h>
#include <stdlib.h>
#include <string.h>

char *volatile image, *volatile scratch;
char row[256];
volatile size_t width = sizeof row;

int main(void) {
    // The block stays mapped, so nothing crashes.
    mallopt(M_MMAP_THRESHOLD, 16 << 20);
    mallopt(M_TRIM_THRESHOLD, 16 << 20);
    image = calloc(1, 1 << 20);
    free(image);
    for (int i = 0; i < 5000; i++) {
        scratch = malloc(16 + i % 3000);
        free(scratch);
    }
    memcpy(row, image + 700000, width);
    return 0;
}
