//@ expect: real
// glibc 2.38 and later call __isoc23_fscanf here.
#define _GNU_SOURCE
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>
int ends[2], counter;
static void *writer(void *unused) {
    if (write(ends[1], "7\n", 2) == 2)
        counter++; // RACE!(counter)
    return 0;
}
int main(void) {
    int number = pipe(ends);
    FILE *file = fdopen(ends[0], "r");
    pthread_t thread;
    pthread_create(&thread, 0, writer, 0);
    if (fscanf(file, "%d", &number) == 1)
        counter++; // RACE!(counter)
    pthread_join(thread, 0);
    return number != 7;
}
