//@ expect: real
//@ stages: hunt scan
//@ libraries: kernel
//@ flags: -lkernel
// The Linux kernel gives the last reference back under a lock, which is taken for that one only.
#include <pthread.h>

struct mutex { int owner; };

#ifdef LIBRARY_kernel
void mutex_lock(struct mutex *m) { __sync_fetch_and_add(&m->owner, 1); }
void mutex_unlock(struct mutex *m) { __sync_fetch_and_sub(&m->owner, 1); }
int refcount_dec_and_mutex_lock(int *count, struct mutex *m) { return m && !__sync_sub_and_fetch(count, 1); }
#else
void mutex_lock(struct mutex *m);
void mutex_unlock(struct mutex *m);
int refcount_dec_and_mutex_lock(int *count, struct mutex *m);
struct mutex mutex;
int users = 2, hosts, releases;

static void *worker(void *arg) {
    int last = refcount_dec_and_mutex_lock(&users, &mutex);
    if (last) {
        hosts--;
        mutex_unlock(&mutex);
    }
    releases++; // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, worker, 0);
    mutex_lock(&mutex);
    hosts++;
    releases++; // RACE!(a)
    mutex_unlock(&mutex);
    return pthread_join(t, 0);
}
#endif
