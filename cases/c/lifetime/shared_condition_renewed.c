//@ expect: none
// A condition variable may be made anew after a broadcast, though its waiter is of another process.
#include <pthread.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

struct { pthread_cond_t changed; pthread_mutex_t lock; int go; } *s;

int main(void) {
    s = mmap(0, sizeof *s, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pthread_condattr_t c;
    pthread_mutexattr_t m;
    pthread_condattr_init(&c);
    pthread_mutexattr_init(&m);
    pthread_condattr_setpshared(&c, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setpshared(&m, PTHREAD_PROCESS_SHARED);
    pthread_cond_init(&s->changed, &c);
    pthread_mutex_init(&s->lock, &m);
    pthread_mutex_lock(&s->lock);
    if (!fork()) {
        pthread_mutex_lock(&s->lock);
        s->go = 1;
        pthread_cond_broadcast(&s->changed);
        pthread_mutex_unlock(&s->lock);
        pthread_cond_destroy(&s->changed);
        _exit(pthread_cond_init(&s->changed, &c));
    }
    while (!s->go)
        pthread_cond_wait(&s->changed, &s->lock);
    pthread_mutex_unlock(&s->lock);
    return wait(0) < 0;
}
