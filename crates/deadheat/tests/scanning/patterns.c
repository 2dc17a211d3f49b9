/* Each variable or field stands for one pattern. Those named `yes_…` must be confident, and no others. */
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#define GUARDED_BY(lock) __attribute__((guarded_by(lock)))
#define APART __attribute__((noinline))

struct conn { pthread_mutex_t lock; long yes_bytes, no_prepared; };
struct ops { void (*run)(void); };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t more = PTHREAD_COND_INITIALIZER;
static struct conn conns[2], *table[2];
static struct ops ops;
static volatile sig_atomic_t no_interrupted;
static int yes_outlier, yes_first, yes_second, yes_stop, yes_through_field, jobs;
static int no_crash_report, no_job_size, no_guessed, no_conditional, no_handler_only;
static int yes_declared[8] GUARDED_BY(lock);
static int locking;
void (*hooks[2])(void);

static void on_signal(int number) { no_interrupted = 1; no_handler_only += number; }
APART static void report(void) { no_crash_report++; }
static void guessed(void) { no_guessed++; }
static void idle(void) {}
static void method(void) { yes_through_field++; }
APART static void set_method(struct ops *o, void (*run)(void)) { o->run = run; }

APART static void account(struct conn *c, int n) {
    pthread_mutex_lock(&c->lock);
    c->yes_bytes += n;
    if (c->yes_bytes > 1000)
        c->yes_bytes = c->no_prepared;
    c->no_prepared = n;
    pthread_mutex_unlock(&c->lock);
}

static void *work(void *arg) {
    pthread_mutex_lock(&lock);
    while (!jobs)
        pthread_cond_wait(&more, &lock);
    pthread_mutex_unlock(&lock);
    while (!yes_stop && !no_interrupted) {
        int n = rand();
        pthread_mutex_lock(&lock);
        yes_outlier++;
        if (yes_outlier > 9)
            yes_outlier = 0;
        pthread_mutex_unlock(&lock);
        yes_first++; yes_second++;
        yes_declared[n & 7]++;
        account(table[n & 1], no_job_size);
        hooks[n & 1]();
        ops.run();
        int shared = locking;
        if (shared) pthread_mutex_lock(&lock);
        no_conditional++;
        if (shared) pthread_mutex_unlock(&lock);
        if (n == 7) { report(); abort(); }
    }
    return arg;
}

int main(int argc, char **argv) {
    pthread_t threads[2];
    long seen = 0;
    locking = argc;
    hooks[0] = guessed;
    hooks[1] = idle;
    set_method(&ops, method);
    signal(SIGINT, on_signal);
    signal(SIGTERM, on_signal);
    for (int i = 0; i < 2; i++) table[i] = &conns[i];
    for (int i = 0; i < 2; i++) pthread_create(&threads[i], 0, work, 0);
    no_job_size = argc;
    table[argc & 1]->no_prepared = 0;
    pthread_mutex_lock(&lock);
    jobs = 1;
    pthread_cond_broadcast(&more);
    pthread_mutex_unlock(&lock);
    for (int i = 0; i < argc; i++) {
        sleep(1);
        seen += yes_outlier + table[i & 1]->yes_bytes;
    }
    yes_stop = 1;
    for (int i = 0; i < 2; i++) pthread_join(threads[i], 0);
    return seen > 0;
}
