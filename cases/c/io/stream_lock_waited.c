//@ expect: none
// printf waits for a stream that another thread has locked, and keeps its arguments meanwhile.
#include <pthread.h>
#include <stdio.h>
#include <string.h>

FILE *out;
char text[32];
int data;

static void *other(void *arg) {
    fprintf(out, "%.1f %d", 2.5, 3);
    data++; // MAY(hunt:a) the lock is handed over
    return arg;
}

int main(void) {
    pthread_t t;
    out = fmemopen(text, sizeof text, "w");
    flockfile(out);
    pthread_create(&t, 0, other, 0);
    data++; // MAY(hunt:a) the lock is handed over
    fputs("1 ", out);
    funlockfile(out);
    pthread_join(t, 0);
    fclose(out);
    return strcmp(text, "1 2.5 3");
}
