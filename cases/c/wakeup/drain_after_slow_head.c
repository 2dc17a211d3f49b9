//@ expect: lost-wakeup
//@ levels: O1 the locks are taken alike at each
// The pipeline hangs in drain() only if one worker is overtaken eight times and the main thread is late after that.
#include <pthread.h>
#include <unistd.h>

enum { JOBS = 33, WORKERS = 4 };
static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t work = PTHREAD_COND_INITIALIZER, progress = PTHREAD_COND_INITIALIZER;
static int room = 8, offered, taken, busy, stored, collected, over;
static char done[JOBS];

static void *worker(void *unused) {
    pthread_mutex_lock(&m);
    while (!over) {
        if (taken == offered || room - stored <= busy) { pthread_cond_wait(&work, &m); continue; }
        int job = taken++;
        busy++;
        pthread_mutex_unlock(&m);
        pthread_mutex_lock(&m);
        done[job] = 1;
        busy--, stored++;
        pthread_cond_signal(&progress);
    }
    pthread_mutex_unlock(&m);
    return unused;
}

static int offer(void) {
    pthread_mutex_lock(&m);
    int accepted = offered - taken < 8;
    offered += accepted;
    while (collected < JOBS && done[collected]) collected++, stored--;
    pthread_cond_broadcast(&work);
    pthread_mutex_unlock(&m);
    return accepted;
}

static void drain(void) {
    pthread_mutex_lock(&m);
    int waiting = offered - taken;
    if (waiting > 1 || busy) room = JOBS; // wrong: one waiting job needs room too
    else if (stored < 8) room = JOBS;
    pthread_cond_broadcast(&work);
    while (taken < offered || busy) pthread_cond_wait(&progress, &m);
    over = 1;
    pthread_cond_broadcast(&work);
    pthread_mutex_unlock(&m);
}

int main(void) {
    pthread_t t[WORKERS];
    for (int i = 0; i < WORKERS; i++) pthread_create(&t[i], 0, worker, 0);
    for (int i = 0; i < JOBS; i++) {
        while (!offer()) usleep(1000);
    }
    drain();
    for (int i = 0; i < WORKERS; i++) pthread_join(t[i], 0);
}
