//@ expect: none
// A run that is stopped in the beginning of a long loop holds a shared mutex and has a thread to join. The program itself never ends so.
#include <pthread.h>
#include <sys/mman.h>

static pthread_mutex_t inner = PTHREAD_MUTEX_INITIALIZER;
static int count;

static void *nothing(void *unused) { return unused; }

static void *work(void *unused) {
    for (int i = 0; i < 100000; i++) {
        pthread_mutex_lock(&inner);
        count++;
        pthread_mutex_unlock(&inner);
    }
    return unused;
}

int main(void) {
    pthread_mutex_t *shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pthread_mutexattr_t attributes;
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
    pthread_mutex_init(shared, &attributes);
    pthread_mutex_lock(shared);
    pthread_t threads[3];
    for (int i = 0; i < 3; i++)
        pthread_create(&threads[i], NULL, i == 0 ? nothing : work, NULL);
    for (int i = 3; i-- > 0;)
        pthread_join(threads[i], NULL);
    pthread_mutex_unlock(shared);
}
