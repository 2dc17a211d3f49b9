// A pool wakes its workers before it tells them to stop. Each number of jobs shows that with another run.
#include <stdlib.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
static sem_t wake[4];
static atomic_int stop[4], done;
static void *worker(void *arg) {
    long i = (long)arg;
    do { sem_wait(&wake[i]); done++; } while (!stop[i]);
    return 0;
}
static void pool(int n, int jobs) {
    pthread_t t[4];
    for (long i = 0; i < n; i++) { sem_init(&wake[i], 0, 0); pthread_create(&t[i], 0, worker, (void *)i); }
    for (int j = 0; j < jobs; j++) { sem_post(&wake[j % n]); while (done <= j) sched_yield(); }
    for (int i = 0; i < n; i++) {
        sem_post(&wake[i]);
        stop[i] = 1;
        pthread_join(t[i], 0);
    }
}
int main(int c, char **v) { pool(2, atoi(v[1])); }
