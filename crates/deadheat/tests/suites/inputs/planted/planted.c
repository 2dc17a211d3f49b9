// Three tests, chosen by number. The one with the number AT has the bug BUG.
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { NONE, RACE, LOST_UPDATE, DEADLOCK, OUTPUT, FAILS, CRASHES, NEVER_ENDS };

static pthread_mutex_t first = PTHREAD_MUTEX_INITIALIZER, second = PTHREAD_MUTEX_INITIALIZER;
static int total, bug;
int unguarded;

static void *add(void *is_late) {
    if (is_late) usleep(5000);
    pthread_mutex_t *outer = bug == DEADLOCK && is_late ? &second : &first, *inner = outer == &first ? &second : &first;
    if (bug == RACE) unguarded = 1;
    pthread_mutex_lock(outer);
    pthread_mutex_lock(inner);
    int seen = total;
    pthread_mutex_unlock(inner);
    if (bug == LOST_UPDATE || bug == OUTPUT) {
        pthread_mutex_unlock(outer);
        pthread_mutex_lock(outer);
    }
    total = seen + 1;
    pthread_mutex_unlock(outer);
    return 0;
}

// Returns whether the test fails by its own account.
int planted(int number) {
    bug = number == AT ? BUG : NONE;
    total = 0;
    pthread_t threads[2];
    for (long n = 0; n < 2; n++) pthread_create(&threads[n], 0, add, (void *)n);
    for (int n = 0; n < 2; n++) pthread_join(threads[n], 0);
    if (bug == FAILS) total = 1;
    if (bug == CRASHES) *(volatile int *)(long)(total - 2) = 1;
    for (volatile long turns = 0; bug == NEVER_ENDS; turns++) {}
    if (getenv("TAP")) printf("1..1\n%s 1\n", total == 2 ? "ok" : "not ok");
    else printf("total %d\n", total);
    return total != 2 && bug != OUTPUT;
}
