//@ expect: real
//@ stages: hunt scan
// All blocks come from one allocator behind a pointer, so points-to takes them for one, and that has more writes than can
// be compared with each other. The two accesses that come to their block by the same field are compared all the same.
#if __INCLUDE_LEVEL__ == 0
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

struct log { int count; char **pages; };
void *(*allocate)(size_t);
pthread_mutex_t writing = PTHREAD_MUTEX_INITIALIZER, reading = PTHREAD_MUTEX_INITIALIZER;
long *numbers, first;
char header[8];
static void fill(void);

static void *zeroed(size_t size) { return calloc(1, size); }

static void *writer(void *arg) {
    struct log *log = arg;
    pthread_mutex_lock(&writing);
    memset(log->pages[0], 1, sizeof header); // RACE!(a)
    pthread_mutex_lock(&reading);
    fill();
    pthread_mutex_unlock(&reading);
    pthread_mutex_unlock(&writing);
    return 0;
}

int main(void) {
    static char *pages[1];
    struct log log = {1, pages};
    allocate = zeroed;
    pages[0] = allocate(sizeof header);
    numbers = allocate(8192 * sizeof(long));
    pthread_t t;
    pthread_create(&t, 0, writer, &log);
    pthread_mutex_lock(&reading);
    memcpy(header, log.pages[0], sizeof header); // RACE!(a)
    pthread_mutex_unlock(&reading);
    return pthread_join(t, 0);
}

// 4,096 writes under both locks, each on a line of its own.
static void fill(void) {
#include "crowded_heap.c"
}
#elif __INCLUDE_LEVEL__ < 13
#include "crowded_heap.c"
#include "crowded_heap.c"
#else
#line __COUNTER__ "filled.c"
numbers[first + __LINE__] = 1;
#endif
