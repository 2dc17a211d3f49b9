//@ expect: none
// Dekker's entry test is correct, because a `__sync` builtin is a full barrier.
#include <assert.h>
#include <pthread.h>

#define READ_ONCE(x) __atomic_load_n(&(x), __ATOMIC_RELAXED)

static int wants[2];
static int entered[2];

static void *try_to_enter(void *argument) {
    long me = (long)argument;
    // GCC's manual: no memory operand moves across this call, in the compiler or in the processor.
    __sync_fetch_and_add(&wants[me], 1);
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
