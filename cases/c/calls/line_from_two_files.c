//@ expect: real
// Two threads read lines of different files into one buffer. The helper is first called for a file that both share.
#include <pthread.h>
#include <stdio.h>

static char line[32];
static FILE *common;

__attribute__((noinline)) static void next_line(FILE *file) {
    fgets(line, sizeof line, file); // RACE!(line)
}

static void *load(void *own) {
    next_line(common);
    next_line(own);
    return NULL;
}

int main(void) {
    common = fmemopen("a\nb\n", 4, "r");
    FILE *other = fmemopen("c\n", 2, "r");
    pthread_t thread;
    pthread_create(&thread, NULL, load, other);
    next_line(common);
    pthread_join(thread, NULL);
}
