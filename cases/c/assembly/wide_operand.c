//@ expect: none
// A locked add of 4 bytes names its operand by a larger type. It never touches the freed block beside it.
#include <pthread.h>
#include <stdlib.h>

// An old idiom: the wide type only tells the compiler that memory changes here.
struct anything { char bytes[96]; };
static void add_one(int *counter) {
    __asm__ __volatile__("lock; addl $1, %0" : "+m"(*(struct anything *)counter) : : "memory", "cc");
}

struct errand { int *finished; long amount; };

static void *run(void *arg) {
    struct errand *e = arg;
    int *finished = e->finished;
    free(e);
    add_one(finished);
    return NULL;
}

int main(void) {
    int *finished = calloc(1, sizeof *finished);
    struct errand *e[2];
    pthread_t t[2];
    for (int i = 0; i < 2; i++) {
        e[i] = malloc(sizeof *e[i]);
        *e[i] = (struct errand){finished, i};
    }
    for (int i = 0; i < 2; i++) pthread_create(&t[i], NULL, run, e[i]);
    for (int i = 0; i < 2; i++) pthread_join(t[i], NULL);
    int all = *finished;
    free(finished);
    return all != 2;
}
