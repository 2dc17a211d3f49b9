//@ expect: atomicity
// A check and its action in two critical sections, where the sleep is beside the point.
#include <assert.h>
#include <pthread.h>
#include <unistd.h>

static pthread_mutex_t guard = PTHREAD_MUTEX_INITIALIZER;
static int seats = 1;

static void *book(void *unused) {
    // Both customers think for equally long, so no thread has to stall for the bug to show.
    usleep(50 * 1000);
    pthread_mutex_lock(&guard);
    int is_free = seats > 0;
    pthread_mutex_unlock(&guard);
    if (is_free) {
        pthread_mutex_lock(&guard);
        seats--;
        pthread_mutex_unlock(&guard);
    }
    return unused;
}

int main(void) {
    pthread_t first, second;
    pthread_create(&first, NULL, book, NULL);
    pthread_create(&second, NULL, book, NULL);
    pthread_join(first, NULL);
    pthread_join(second, NULL);
    assert(seats == 0);
    return 0;
}
