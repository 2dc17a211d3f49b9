// Two threads create a file unless it exists. The threads that follow make the test too large for the exhaustive search.
#include <assert.h>
#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

static void *create(void *is_late) {
    if (is_late) usleep(2000);
    if (access("marker", F_OK) != 0) assert(open("marker", O_CREAT | O_EXCL | O_WRONLY, 0600) >= 0);
    return 0;
}

static void *idle(void *unused) { return unused; }

int main(void) {
    pthread_t threads[12];
    for (long n = 0; n < 12; n++) pthread_create(&threads[n], 0, n < 2 ? create : idle, (void *)n);
    for (int n = 0; n < 12; n++) pthread_join(threads[n], 0);
    unlink("marker");
}
