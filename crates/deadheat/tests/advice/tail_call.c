// The caller that forgets the lock ends in a tail call.
#include <pthread.h>

int visits;

__attribute__((noinline)) void count(int *counter) { ++*counter; }
__attribute__((noinline)) void count_without_lock(void) { count(&visits); }

static void *work(void *unused) {
    count_without_lock();
    return unused;
}

int main(void) {
    pthread_t a;
    pthread_create(&a, 0, work, 0);
    work(0);
    return pthread_join(a, 0);
}
