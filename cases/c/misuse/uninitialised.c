//@ expect: misuse
//@ levels: O1 what the calls do is the same at each
// A mutex in memory that held something else. It works, as long as its first word happens to be zero.
#include <pthread.h>

union {
    int numbers[10];
    pthread_mutex_t lock;
} slot = {{0, 0, 0, 0, 1 << 12}};

int main(void) {
    pthread_mutex_lock(&slot.lock); // RACE!(a)
    pthread_mutex_unlock(&slot.lock);
    return 0;
}
