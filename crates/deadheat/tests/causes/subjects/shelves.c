#include <pthread.h>
#include <stdatomic.h>

pthread_mutex_t stock = PTHREAD_MUTEX_INITIALIZER, prices = PTHREAD_MUTEX_INITIALIZER;
atomic_int sold, audits;
int items, price, opened, returns;

static void *sell(void *unused) {
    pthread_mutex_lock(&stock); // CONTENDED
    items--;                    // CONCURRENT
    pthread_mutex_unlock(&stock);
    sold++; // CONTENDED
    return unused;
}

void take_back(void) {
    returns++; // SERIAL
    audits++;  // UNCONTENDED
}

int main(void) {
    pthread_t seller;
    opened = 1; // SERIAL
    pthread_create(&seller, 0, sell, 0);
    pthread_mutex_lock(&prices); // UNCONTENDED
    price++;                     // CONCURRENT
    pthread_mutex_unlock(&prices);
    sell(0);
    pthread_join(seller, 0);
    pthread_mutex_lock(&stock); // UNCONTENDED
    pthread_mutex_unlock(&stock);
}
