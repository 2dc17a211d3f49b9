#include <pthread.h>

#define COUNTER_LOCKS 0

struct counter {
    pthread_mutex_t lock;
    long value;
};

void counter_init(struct counter *counter);
void counter_add(struct counter *counter);
long counter_peek(struct counter *counter);
void counter_reset(struct counter *counter);
