// Two threads add to a total, after ROUNDS of work under a lock. `mode.h` says whether the race is fixed, and how the test ends.
#include "mode.h"
#include <pthread.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int rounds;
ATOMIC int total;

static void *add(void *unused) {
    for (int i = 0; i < ROUNDS; i++) {
        pthread_mutex_lock(&lock);
        rounds++;
        pthread_mutex_unlock(&lock);
    }
#ifdef HAND_OFF
    // The default schedule orders the two updates by this lock, but no other schedule has to.
    pthread_mutex_lock(&lock);
    pthread_mutex_unlock(&lock);
    total++;
    pthread_mutex_lock(&lock);
    pthread_mutex_unlock(&lock);
#else
    total++;
#endif
    return unused;
}

int main(void) {
    pthread_t threads[2];
    for (int i = 0; i < 2; i++)
        pthread_create(&threads[i], 0, add, 0);
    for (int i = 0; i < 2; i++)
        pthread_join(threads[i], 0);
    return STATUS;
}
