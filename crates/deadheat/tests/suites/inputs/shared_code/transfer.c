// Two transfers lock their accounts in opposite orders. With an argument, the second waits until the first is booked.
#include <pthread.h>

static pthread_mutex_t accounts[2] = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER};
static int is_booked;

static void *transfer(void *from) {
    pthread_mutex_lock(&accounts[(long)from]);
    pthread_mutex_lock(&accounts[1 - (long)from]);
    is_booked = 1;
    pthread_mutex_unlock(&accounts[0]);
    pthread_mutex_unlock(&accounts[1]);
    return 0;
}

int main(int argc, char **argv) {
    pthread_t first;
    pthread_create(&first, 0, transfer, 0);
    for (int may_begin = argc == 1; !may_begin; pthread_mutex_unlock(&accounts[0])) {
        pthread_mutex_lock(&accounts[0]);
        may_begin = is_booked;
    }
    transfer((void *)1);
    return pthread_join(first, 0);
}
