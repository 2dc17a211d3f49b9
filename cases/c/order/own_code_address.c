//@ expect: none
//@ incomplete: unproven-failures
// The program minds where its code runs, which is elsewhere in a detecting body under any schedule: that is no order violation.
#include <pthread.h>
#include <string.h>

int work;
char begins[5];

static void *worker(void *arg) {
    work = 1;
    return arg;
}

int main(void) {
    pthread_t t;
    void *(*volatile code)(void *) = worker;
    pthread_create(&t, 0, worker, 0);
    pthread_join(t, 0);
    memcpy(begins, (void *)code, sizeof begins);
    return begins[0] == '\xe9'; // a jump
}
