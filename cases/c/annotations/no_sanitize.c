//@ expect: none
// A racy statistic that no_sanitize("thread") exempts, in a build without -fsanitize=thread.
#include <pthread.h>
#include <stdio.h>

static unsigned long lookups;

// The count may be too low. The authors know, and have told ThreadSanitizer.
__attribute__((no_sanitize("thread"))) static void count_lookup(void) {
    lookups++;
}

static void *look_up(void *key) {
    count_lookup();
    return key;
}

int main(void) {
    pthread_t first, second;
    pthread_create(&first, NULL, look_up, NULL);
    pthread_create(&second, NULL, look_up, NULL);
    pthread_join(first, NULL);
    pthread_join(second, NULL);
    printf("about %lu lookups\n", lookups);
    return 0;
}
