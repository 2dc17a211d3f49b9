//@ expect: timing(500)
// As in Unity, CMocka or Check, a failed check prints its place, sets a flag and jumps to the test runner. It fails only after a stall of 500 ms.
#include <pthread.h>
#include <setjmp.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>
static jmp_buf runner;
static int failed;
#define CHECK(c) do { if (!(c)) { printf("%s:%d:FAIL: %s\n", __FILE__, __LINE__, #c); fflush(stdout); failed = 1; longjmp(runner, 1); } } while (0)
static atomic_int open_for_work = 1, sent;

static void *worker(void *unused) {
    (void)unused;
    CHECK(atomic_load(&open_for_work));
    atomic_fetch_add(&sent, 1);
    return NULL;
}
static pthread_t threads[3];
__attribute__((noinline)) static void test_shutdown(void) {
    for (int i = 0; i < 3; i++) pthread_create(&threads[i], NULL, worker, NULL);
    usleep(500 * 1000);
    atomic_store(&open_for_work, 0);
    for (int i = 0; i < 3; i++) pthread_join(threads[i], NULL);
}
__attribute__((noinline)) static void run(void) {
    if (!setjmp(runner)) test_shutdown();
    puts(failed ? "FAIL" : "PASS");
}
int main(void) { run(); return failed; }
