//@ expect: real
//@ effort: quick
// The second reader reads what the first one wrote. That orders nothing, because readers do not exclude each other.
#include <pthread.h>

pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
int queries;

static void *count(void *arg) {
    pthread_rwlock_rdlock(&lock);
    queries++; // RACE!(a)
    pthread_rwlock_unlock(&lock);
    return arg;
}

int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, count, 0);
    pthread_create(&u, 0, count, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return 0;
}
