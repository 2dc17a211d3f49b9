//@ expect: real
// strtok has one position for all threads.
#include <pthread.h>
#include <string.h>

char one[] = "a b", two[] = "c d";

static void *other(void *arg) {
    strtok(one, " "); // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, other, 0);
    strtok(two, " "); // RACE!(a)
    return pthread_join(t, 0);
}
