//@ expect: misuse
//@ levels: O1 what the calls do is the same at each
// A semaphore and a condition variable in memory that was filled with something else.
#include <pthread.h>
#include <semaphore.h>
#include <string.h>

struct {
    sem_t items;
    pthread_cond_t changed;
} queue;

int main(void) {
    sem_init(&queue.items, 0, 0);
    pthread_cond_init(&queue.changed, 0);
    memset(&queue, 0x54, sizeof queue);
    sem_post(&queue.items);              // RACE!(a)
    pthread_cond_signal(&queue.changed); // RACE!(b)
    return 0;
}
