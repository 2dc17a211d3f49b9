//@ expect: real
// Two threads share out vertices by an exchange on a mark that is never cleared. A mark looks like the taking of a
// spin lock; if each stayed in the lockset, every access to `weight` would cost as much as all before.
#include <pthread.h>
#include <stdatomic.h>

enum { VERTICES = 2000 };
atomic_int seen[VERTICES];
int depth[VERTICES];
long weight[2];
int finished;

static void *walk(void *number) {
    for (int v = 0; v < VERTICES; v++) {
        if (atomic_exchange(&seen[v], 1))
            continue;
        depth[v] = v % 17;
        weight[(long)number] += depth[v];
    }
    finished++; // RACE!(finished)
    return 0;
}

int main(void) {
    pthread_t t[2];
    for (long i = 0; i < 2; i++)
        pthread_create(&t[i], 0, walk, (void *)i);
    for (int i = 0; i < 2; i++)
        pthread_join(t[i], 0);
    return 0;
}
