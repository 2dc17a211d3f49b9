// 5,000 rounds start two threads that pass one value, and join them.
#include <assert.h>
#include <pthread.h>
#include <semaphore.h>
static sem_t ready; static int value, seen;
static void *put(void *v) { value = (int)(long)v; sem_post(&ready); return 0; }
static void *get(void *v) { sem_wait(&ready); seen = value; return v; }
int main(void) {
    sem_init(&ready, 0, 0);
    for (long i = 0; i < 5000; i++) {
        pthread_t a, b;
        pthread_create(&a, 0, get, 0); pthread_create(&b, 0, put, (void *)i);
        pthread_join(a, 0); pthread_join(b, 0);
        assert(seen == i);
    }
}
