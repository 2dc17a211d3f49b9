//@ expect: atomicity
// Both threads free the block if one's two steps fall around the other's. Atomics order the frees, so they are no race.
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

static void *_Atomic slot;
static atomic_int closing, done;

static void *closes(void *p)
{
    closing = 1;
    void *block = slot;
    if (block)
        free(block);
    done = 1;
    return p;
}

int main(void)
{
    pthread_t t;
    pthread_create(&t, 0, closes, 0);
    int late = closing;
    void *block = malloc(200);
    if (!late && closing)
        slot = block;
    pthread_join(t, 0);
    free(block);
    return !done;
}
