//@ expect: order
//@ levels: O1 the calls are the same at each
// Two threads read and write a counter in a file. The rounds before that give too many executions to try them all.
#include <assert.h>
#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int rounds, file;

static void *count(void *unused) {
    for (int i = 0; i < 30; i++) {
        pthread_mutex_lock(&lock);
        rounds++;
        pthread_mutex_unlock(&lock);
    }
    int value = 0;
    pread(file, &value, sizeof value, 0);
    value++;
    pwrite(file, &value, sizeof value, 0);
    return unused;
}

int main(void) {
    file = open("counter", O_RDWR | O_CREAT | O_TRUNC, 0644);
    pthread_t a, b;
    pthread_create(&a, 0, count, 0);
    pthread_create(&b, 0, count, 0);
    pthread_join(a, 0);
    pthread_join(b, 0);
    int value = 0;
    pread(file, &value, sizeof value, 0);
    assert(value == 2);
}
