//@ expect: real
//@ stages: explore
//@ args: 0
// glibc 2.38 and later call __isoc23_sscanf here.
#define _GNU_SOURCE
#include <pthread.h>
#include <stdio.h>
int counter;
static void *work(void *unused) {
    counter++; // RACE!(counter)
    return 0;
}
int main(int count, char **words) {
    int number = 0;
    if (count > 1)
        sscanf(words[1], "%d", &number);
    pthread_t thread;
    pthread_create(&thread, 0, work, 0);
    if (number * 3 + 1 == 146506)
        counter++; // RACE!(counter)
    pthread_join(thread, 0);
}
