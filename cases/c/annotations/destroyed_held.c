//@ expect: none
// An annotated lock is destroyed by its holder, and another one made in its place: the thread does not end holding that.
#include <deadheat.h>
#include <pthread.h>

int lock[16];

static void *renew(void *arg) {
    DEADHEAT_LOCK_TAKEN(lock, 1);
    DEADHEAT_LOCK_DESTROYED(lock);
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
