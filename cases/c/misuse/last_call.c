//@ expect: misuse
// The call is the last thing that its function does. It is told there, not at that function's caller.
#include <pthread.h>

pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

__attribute__((noinline)) void give_back(pthread_mutex_t *which) {
    pthread_mutex_unlock(which); // RACE!(a)
}

int main(void) {
    give_back(&lock);
    return 0;
}
