//@ expect: real
//@ stages: hunt scan
// What searches a string may find nothing, however surely the string is there.
#include <pthread.h>
#include <string.h>

char answer[32] = "200 OK";
int accepted;

static void *worker(void *arg) {
    if (strstr(answer, "404") || strchr(answer, '!'))
        return arg;
    accepted++; // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, worker, 0);
    pthread_create(&u, 0, worker, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
    return 0;
}
