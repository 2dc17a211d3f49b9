//@ expect: order
//@ levels: O1 the calls are the same at each
// A thread takes for granted that a try-lock succeeds. The rounds before that give too many executions to try them all.
#include <assert.h>
#include <pthread.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int rounds;

static void *work(void *unused) {
    for (int i = 0; i < 30; i++) {
        pthread_mutex_lock(&lock);
        rounds++;
        pthread_mutex_unlock(&lock);
    }
    static pthread_mutex_t other = PTHREAD_MUTEX_INITIALIZER;
    assert(pthread_mutex_trylock(&other) == 0);
    pthread_mutex_unlock(&other);
    return unused;
}

int main(void) {
    pthread_t a, b;
    pthread_create(&a, 0, work, 0);
    pthread_create(&b, 0, work, 0);
    pthread_join(a, 0);
    pthread_join(b, 0);
}
