//@ expect: atomicity
// A queue from which others steal, as in CHESS's programs: the owner looks at the head before it lowers the tail, so both may
// take the last item.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

atomic_int head, tail = 1, taken;

static void *steal(void *arg) {
    if (head++ < tail)
        taken++;
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, steal, 0);
    if (tail > 0 && head == 0) {
        tail--;
        taken++;
    }
    pthread_join(t, 0);
    assert(taken <= 1);
}
