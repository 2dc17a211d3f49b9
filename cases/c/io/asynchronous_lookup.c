//@ expect: real
//@ levels: O1 the calls are the same at each
// Two threads look an address up with getaddrinfo_a, which must neither order them nor keep the runs from repeating.
#define _GNU_SOURCE
#include <assert.h>
#include <netdb.h>
#include <pthread.h>

int lookups;

static void *look_up(void *arg) {
    struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_family = AF_INET};
    struct gaicb good = {"127.0.0.1", 0, &hints}, bad = {"no number", 0, &hints}, *list[] = {&good, 0, &bad};
    assert(getaddrinfo_a(GAI_NOWAIT, list, 3, 0) == 0);
    while (gai_error(&good) == EAI_INPROGRESS || gai_error(&bad) == EAI_INPROGRESS) {
        gai_suspend((const struct gaicb **)list, 3, 0);
    }
    assert(gai_error(&good) == 0 && good.ar_result->ai_family == AF_INET && gai_error(&bad) == EAI_NONAME);
    freeaddrinfo(good.ar_result);
    lookups = 1; // RACE!(count)
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, look_up, 0);
    look_up(0);
    return pthread_join(t, 0);
}
