// Eight threads exchange their neighbours' cells in 20,000 phases between barriers.
#include <assert.h>
#include <pthread.h>
enum { THREADS = 8, PHASES = 20000 };
static pthread_barrier_t gate; static long cells[2][THREADS];
static void *work(void *arg) {
    long id = (long)arg;
    for (int p = 0; p < PHASES; p++) { cells[!(p & 1)][id] = cells[p & 1][(id + 1) % THREADS] + 1; pthread_barrier_wait(&gate); }
    return 0;
}
int main(void) {
    pthread_t t[THREADS]; pthread_barrier_init(&gate, 0, THREADS);
    for (long i = 0; i < THREADS; i++) pthread_create(&t[i], 0, work, (void *)i);
    for (int i = 0; i < THREADS; i++) pthread_join(t[i], 0);
    assert(cells[0][0] == PHASES);
}
