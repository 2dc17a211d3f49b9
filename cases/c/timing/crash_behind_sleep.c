//@ expect: crash
// A crash keeps its verdict, however long the stall.
#include <pthread.h>
#include <unistd.h>

int answer = 42;
int *_Atomic result;

static void *work(void *unused) {
    result = &answer;
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    usleep(200 * 1000);
    int is_wrong = *result != 42;
    pthread_join(worker, NULL);
    return is_wrong;
}
