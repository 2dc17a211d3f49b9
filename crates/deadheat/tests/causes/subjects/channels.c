// Two objects pass from the main thread to a worker. The argument chooses how.
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_int flag;
int queued, width, height, area;
static const char *mode;

__attribute__((noinline)) static void set_width(void) { width = 3; }
__attribute__((noinline)) static void set_height(void) { height = 4; }
__attribute__((noinline)) static int get_width(void) { return width; }
__attribute__((noinline)) static int get_height(void) { return height; }

__attribute__((noinline)) static int is_ready(void) {
    if (!strcmp(mode, "relaxed"))
        return atomic_load_explicit(&flag, memory_order_acquire);
    pthread_mutex_lock(&lock);
    int found = queued;
    pthread_mutex_unlock(&lock);
    return found;
}

static void *work(void *unused) {
    // In the mode "independent", the worker goes on whatever it has read.
    while (!is_ready() && strcmp(mode, "independent")) {}
    area = get_width() * get_height();
    return unused;
}

int main(int argc, char **argv) {
    pthread_t worker;
    mode = argv[1];
    pthread_create(&worker, 0, work, 0);
    set_width();
    set_height();
    if (!strcmp(mode, "relaxed"))
        atomic_store_explicit(&flag, 1, memory_order_relaxed);
    else
        queued = 1;
    pthread_join(worker, 0);
}
