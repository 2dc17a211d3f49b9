// Races whose accesses are far apart, or of which the library makes one. The modes in capitals have a bug.
#include <pthread.h>
#include <stdlib.h>
void mutex_lock(int *), mutex_unlock(int *), release(void *), release_counting(void *, int *), reference(int *);

int mode, lock, own_lock, *block, seen, released, references = 2, is_playing, value = -1;

static void busy(int rounds) {
    while (rounds-- > 0) mutex_lock(&own_lock), mutex_unlock(&own_lock);
}

static int add(void) {
    mutex_lock(&lock);
    int is_open = value != 1;
    if (value == 0) value++;
    mutex_unlock(&lock);
    return is_open;
}

static void *start(void *unused) {
    switch (mode) {
    case 'T': busy(300), release(block); break;
    case 'C': busy(300), release_counting(block, &released); break;
    case 'l': mutex_lock(&lock), release(block), block = 0, mutex_unlock(&lock); break;
    case 'R': busy(5000), reference(&references), seen = is_playing; break;
    case 'F': while (add()) {}
    }
    return unused;
}

int main(int count, char **arguments) {
    pthread_t thread;
    mode = arguments[1][0];
    block = calloc(4, sizeof *block);
    pthread_create(&thread, 0, start, 0);
    switch (mode) {
    case 'T':
    case 'C': seen = block[1]; break;
    case 'l': mutex_lock(&lock), seen = block ? block[1] : 0, mutex_unlock(&lock); break;
    case 'R': is_playing = 1, reference(&references); break;
    case 'F': __atomic_store_n(&value, 0, __ATOMIC_SEQ_CST), add();
    }
    pthread_join(thread, 0);
}
