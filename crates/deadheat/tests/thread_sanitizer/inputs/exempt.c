// Two threads run every function. Only `checked`, `copied` and `in_callee` have races that ThreadSanitizer reports.
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

int by_list, by_name, by_disabling, checked, in_callee, guarded, published;
char copied[512];
struct { long words[4]; } pair, zeros;
volatile int started;
atomic_int ready;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

#define EXEMPT __attribute__((no_sanitize("thread")))

static void callee(void) { in_callee++; }
EXEMPT static void caller(void) { callee(); }
__attribute__((no_sanitize("address", "thread"))) static void listed(void) { by_list++; pair = zeros; }
__attribute__((no_sanitize_thread)) static void named(void) { by_name++; }
__attribute__((disable_sanitizer_instrumentation)) static void disabled(void) { by_disabling++; }
__attribute__((no_sanitize("address"))) static void other_sanitizer(void) { checked++; }
EXEMPT static void clear(size_t size) { memset(copied, 0, size); }
EXEMPT static void enter(void) { pthread_mutex_lock(&lock); }
EXEMPT static void publish(void) { atomic_store_explicit(&ready, 1, memory_order_release); }
EXEMPT static void await(void) { while (!atomic_load_explicit(&ready, memory_order_acquire)) {} }
EXEMPT static void start(void) { started = 1; }
EXEMPT static void spin(void) { while (!started) {} }

static void work(size_t size) {
    caller(), listed(), named(), disabled(), other_sanitizer(), clear(size);
    enter();
    guarded++;
    pthread_mutex_unlock(&lock);
}

static void *second(void *size) {
    start();
    published = 1;
    publish();
    work((size_t)size);
    return NULL;
}

int main(int argc, char **argv) {
    pthread_t thread;
    size_t size = 200 + argc;
    pthread_create(&thread, NULL, second, (void *)size);
    spin();
    await();
    int seen = published;
    work(size);
    pthread_join(thread, NULL);
    return seen != 1;
}
