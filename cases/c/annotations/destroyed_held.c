//@ expect: misuse
// An annotated lock is destroyed by its holder. The thread does not end holding the one that is made in its place.
#include <deadheat.h>
#include <pthread.h>

int lock[16];

static void *renew(void *arg) {
    DEADHEAT_LOCK_TAKEN(lock, 1); // RACE!(a)
    DEADHEAT_LOCK_DESTROYED(lock); // RACE!(a)
    lock[0] = 1;
    DEADHEAT_LOCK_CREATED(lock);
    return arg;
}

int main(void) {
    pthread_t t;
    DEADHEAT_LOCK_CREATED(lock);
    pthread_create(&t, 0, renew, 0);
    pthread_join(t, 0);
    return 0;
}
