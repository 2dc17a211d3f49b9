#include "counter.h"

void counter_init(struct counter *counter) {
    pthread_mutex_init(&counter->lock, 0);
    counter->value = 0;
}

void counter_add(struct counter *counter) {
    if (COUNTER_LOCKS)
        pthread_mutex_lock(&counter->lock);
    counter->value++;
    if (COUNTER_LOCKS)
        pthread_mutex_unlock(&counter->lock);
}

long counter_peek(struct counter *counter) { return counter->value; }

void counter_reset(struct counter *counter) {
    pthread_mutex_lock(&counter->lock);
    counter->value = 0;
    pthread_mutex_unlock(&counter->lock);
}
