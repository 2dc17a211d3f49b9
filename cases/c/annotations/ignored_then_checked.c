//@ expect: real
// An ignored access does not hide the same thread's next access to that variable.
#include <deadheat.h>
#include <pthread.h>

volatile int count;

static void *work(void *arg) {
    DEADHEAT_IGNORE_BEGIN();
    count = 1;
    DEADHEAT_IGNORE_END();
    count = 2; // RACE!(count)
    return arg;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, work, 0);
    count = 3; // RACE!(count)
    pthread_join(thread, 0);
    return 0;
}
