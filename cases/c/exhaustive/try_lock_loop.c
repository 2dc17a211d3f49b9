//@ expect: none
//@ verdict: exhaustive
// A loop around `pthread_mutex_trylock` is a wait.
#include <assert.h>
#include <pthread.h>
#include <sched.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
int total;

static void *add(void *unused) {
    while (pthread_mutex_trylock(&mutex)) sched_yield();
    total++;
    pthread_mutex_unlock(&mutex);
    return NULL;
}

int main(void) {
    pthread_t other;
    pthread_create(&other, NULL, add, NULL);
    add(NULL);
    pthread_join(other, NULL);
    assert(total == 2);
}
