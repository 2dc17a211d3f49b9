//@ expect: crash
// A worker frees its start ticket and then reads it, in a program with thousands of plain accesses.
#include <pthread.h>
#include <stdlib.h>

// Stands for the rest of an ordinary program.
volatile int settings[64];
#define A(i) settings[(i) % 64] += settings[((i) + 7) % 64];
#define B(i) A(i) A(i + 1) A(i + 2) A(i + 3) A(i + 4) A(i + 5) A(i + 6) A(i + 7)
#define C(i) B(i) B(i + 8) B(i + 16) B(i + 24) B(i + 32) B(i + 40) B(i + 48) B(i + 56)
#define D C(0) C(1) C(2) C(3) C(4) C(5) C(6) C(7)
void configure(void) { D D D }

struct ticket { long spare[4]; long number; };
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
long last_finished;

__attribute__((noinline)) void sign_off(struct ticket *t) {
    pthread_mutex_lock(&lock);
    last_finished = t->number; // the ticket is gone
    pthread_mutex_unlock(&lock);
}

static void *worker(void *arg) {
    free(arg);
    sign_off(arg);
    return NULL;
}

int main(void) {
    configure();
    pthread_t t[2];
    for (int i = 0; i < 2; i++) {
        struct ticket *k = calloc(1, sizeof *k);
        k->number = i;
        pthread_create(&t[i], NULL, worker, k);
    }
    for (int i = 0; i < 2; i++) pthread_join(t[i], NULL);
}
