//@ expect: none
// An MCS lock: each waiter spins on a node of its own.
#include <pthread.h>
#include <stdatomic.h>

struct node {
    struct node *_Atomic next;
    atomic_int waits;
} nodes[3], *_Atomic tail;
int counter;

static void *add(void *arg) {
    struct node *own = arg, *before, *last = own;
    own->waits = 1;
    if ((before = atomic_exchange(&tail, own)))
        for (before->next = own; own->waits;)
            ;
    counter++;
    if (atomic_compare_exchange_strong(&tail, &last, (struct node *)0))
        return 0;
    while (!own->next)
        ;
    own->next->waits = 0;
    return 0;
}

int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, add, nodes);
    pthread_create(&u, 0, add, nodes + 1);
    add(nodes + 2);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return counter != 3;
}
