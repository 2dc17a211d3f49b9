// Correct, if the library is.
#include "vendor/tickets.h"
#include <assert.h>
#include <pthread.h>

static void *customer(void *ticket) {
    *(int *)ticket = take_ticket();
    return 0;
}

int main(void) {
    pthread_t threads[2];
    int tickets[2];
    for (int i = 0; i < 2; i++) pthread_create(&threads[i], 0, customer, &tickets[i]);
    for (int i = 0; i < 2; i++) pthread_join(threads[i], 0);
    assert(tickets[0] != tickets[1]);
}
