// Four threads read a table under a readers-writer lock, and each changes it in one round of fifty.
#include <assert.h>
#include <pthread.h>
enum { THREADS = 4, ROUNDS = 400000, SIZE = 512 };
static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
static struct { long credit, debit; } table[SIZE];
static void *work(void *id) {
    for (long i = 0; i < ROUNDS; i++) {
        long at = (i * 31 + (long)id * 101) % SIZE;
        if (i % 50 == 0) {
            pthread_rwlock_wrlock(&lock);
            table[at].credit++;
            table[at].debit--;
        } else {
            pthread_rwlock_rdlock(&lock);
            assert(table[at].credit + table[at].debit == 0);
        }
        pthread_rwlock_unlock(&lock);
    }
    return 0;
}
int main(void) {
    pthread_t t[THREADS];
    for (long i = 0; i < THREADS; i++) pthread_create(&t[i], 0, work, (void *)i);
    for (int i = 0; i < THREADS; i++) pthread_join(t[i], 0);
}
