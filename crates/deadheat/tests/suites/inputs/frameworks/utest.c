// A program with the command line and the output of utest.h.
#include <pthread.h>
#include <stdio.h>
#include <string.h>

int count;

static void *add(void *result) {
    count++;
    return result;
}

int main(int argc, char **argv) {
    const char *filter = argv[argc - 1];
    if (strcmp(filter, "--help") == 0) return !puts("utest.h - the single file unit testing");
    if (strcmp(filter, "--list-tests") == 0) return puts("Count.alone\nCount.racing\nOther.skipped") < 0;
    if (strcmp(filter, "--filter=Count.racing") == 0) {
        pthread_t other;
        pthread_create(&other, 0, add, 0);
        add(0);
        pthread_join(other, 0);
    }
    printf("[==========] %d test cases ran.\n", !strstr(filter, "missing"));
    if (strstr(filter, "skipped")) puts("[  SKIPPED ] 1 tests, listed below:");
    return 0;
}
