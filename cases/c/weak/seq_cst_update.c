//@ expect: order
// Dekker's entry test fails, because a sequentially consistent `__atomic` update is no fence.
#include <assert.h>
#include <pthread.h>

#define READ_ONCE(x) __atomic_load_n(&(x), __ATOMIC_RELAXED)

static int wants[2];
static int entered[2];

static void *try_to_enter(void *argument) {
    long me = (long)argument;
    __atomic_fetch_add(&wants[me], 1, __ATOMIC_SEQ_CST);
    if (READ_ONCE(wants[1 - me]) == 0)
        entered[me] = 1;
    return NULL;
}

int main(void) {
    pthread_t threads[2];
    for (long i = 0; i < 2; i++)
        pthread_create(&threads[i], NULL, try_to_enter, (void *)i);
    for (int i = 0; i < 2; i++)
        pthread_join(threads[i], NULL);
    assert(entered[0] + entered[1] < 2);
    return 0;
}
