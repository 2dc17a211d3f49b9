#include "../src/counter.h"
#include <assert.h>
#include <string.h>

static void *add(void *counter) {
    counter_add(counter);
    return 0;
}

int main(int count, char **words) {
    struct counter counter;
    pthread_t other;
    counter_init(&counter);
    if (!strcmp(words[1], "serial")) {
        counter_add(&counter);
        counter_reset(&counter);
        return counter_peek(&counter);
    }
    pthread_create(&other, 0, add, &counter);
    if (!strcmp(words[1], "reset"))
        counter_reset(&counter);
    counter_add(&counter);
    pthread_join(other, 0);
    assert(!strcmp(words[1], "reset") || counter_peek(&counter) == 2);
    return 0;
}
