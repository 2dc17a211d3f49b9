//@ expect: real
//@ stages: hunt scan
//@ libraries: kernel
//@ flags: -lkernel
// The Linux kernel's semaphores, those for readers and writers on each processor, and locks in a bit of a word.
#include <pthread.h>

struct semaphore { pthread_mutex_t lock; };
struct percpu_rw_semaphore { pthread_rwlock_t lock; };

#ifdef LIBRARY_kernel
#define DOES(...) { __VA_ARGS__; }
#else
#define DOES(...) ;
#endif
void down(struct semaphore *s) DOES(pthread_mutex_lock(&s->lock))
void up(struct semaphore *s) DOES(pthread_mutex_unlock(&s->lock))
int down_timeout(struct semaphore *s, long time) DOES(return pthread_mutex_trylock(&s->lock))
void percpu_down_write(struct percpu_rw_semaphore *s) DOES(pthread_rwlock_wrlock(&s->lock))
void percpu_up_write(struct percpu_rw_semaphore *s) DOES(pthread_rwlock_unlock(&s->lock))
int percpu_down_read_trylock(struct percpu_rw_semaphore *s) DOES(return !pthread_rwlock_tryrdlock(&s->lock))
void percpu_up_read(struct percpu_rw_semaphore *s) DOES(pthread_rwlock_unlock(&s->lock))
void bit_spin_lock(int bit, unsigned long *word) DOES(while (__sync_lock_test_and_set(word, 1)) sched_yield())
void bit_spin_unlock(int bit, unsigned long *word) DOES(__sync_lock_release(word))

#ifndef LIBRARY_kernel
struct semaphore semaphore;
struct percpu_rw_semaphore rwsem;
unsigned long word;
int timed, guarded, counted, in_bucket;

static void *worker(void *arg) {
    if (!down_timeout(&semaphore, 10)) {
        timed++;
        up(&semaphore);
    }
    guarded++; // RACE!(a) RACE!(b)
    if (percpu_down_read_trylock(&rwsem)) {
        counted++; // RACE!(c)
        percpu_up_read(&rwsem);
    }
    bit_spin_lock(0, &word), in_bucket++, bit_spin_unlock(0, &word);
    return arg;
}

int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, worker, 0);
    pthread_create(&u, 0, worker, 0);
    down(&semaphore), timed++, guarded++, up(&semaphore); // RACE!(a)
    percpu_down_write(&rwsem), counted++, percpu_up_write(&rwsem);
    bit_spin_lock(0, &word), in_bucket++, bit_spin_unlock(0, &word);
    return pthread_join(t, 0) + pthread_join(u, 0);
}
#endif
