//! Runs that are much longer than the first, that would hang in a crash handler, or that go on beside a child process.

use super::report;
use crate::programs::Place;

/// Only if the owner starts first does the helper poll, for a million steps.
const POLLS: &str = r#"
#include <pthread.h>
#include <stdatomic.h>
#include <assert.h>
#include <unistd.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_int pending;
static int polls;
static void *owner(void *unused) { pending = 1; sleep(1); pending = 0; return unused; }
static void *helper(void *unused) {
    do { pthread_mutex_lock(&lock); polls++; pthread_mutex_unlock(&lock); } while (pending);
    return unused;
}
int main(void) {
    pthread_t a, b;
    pthread_create(&a, 0, helper, 0);
    pthread_create(&b, 0, owner, 0);
    pthread_join(a, 0);
    pthread_join(b, 0);
    assert(CHECK);
}
"#;

#[test]
fn a_thread_that_polls_beside_a_sleeper_does_not_use_up_the_price() {
    let place = Place::new("search-polls");
    place.build("polls", &POLLS.replace("CHECK", "polls > 0"));
    let suite = report(&place, &["test", "./polls"]).unwrap();
    assert_eq!(suite["tests"][0]["status"], "clean", "{suite}");
}

#[test]
fn a_failure_at_the_end_of_such_a_run_is_found() {
    let place = Place::new("search-polls-fails");
    place.build("polls", &POLLS.replace("CHECK", "polls < 100"));
    let hunt = report(&place, &["hunt", "--fail-fast", "--", "./polls"]).unwrap();
    assert_eq!(hunt["findings"][0]["harm"]["kind"], "assertion", "{hunt}");
}

#[test]
fn a_deadlock_of_a_child_is_proven_while_a_thread_of_its_parent_goes_on() {
    const FORKS: &str = r#"
#include <pthread.h>
#include <stdatomic.h>
#include <sys/wait.h>
#include <unistd.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_int quit;
int rounds;
static void *spin(void *unused) {
    while (!quit) { pthread_mutex_lock(&lock); rounds++; pthread_mutex_unlock(&lock); }
    return unused;
}
int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, spin, 0);
    if (fork() == 0) { pthread_mutex_lock(&lock); _exit(0); }
    wait(0);
    quit = 1;
    pthread_join(thread, 0);
}
"#;
    let place = Place::new("search-busy-parent");
    place.build("forks", FORKS);
    let arguments = [
        "hunt",
        "--fail-fast",
        "--effort",
        "normal",
        "--budget",
        "10m",
        "--",
        "./forks",
    ];
    let hunt = report(&place, &arguments).unwrap();
    let finding = &hunt["findings"][0];
    assert_eq!(
        (&finding["kind"], &finding["verdict"]),
        (&"deadlock".into(), &"harmful".into()),
        "{hunt}"
    );
    let (status, text) = place.run(&["replay", finding["id"].as_str().unwrap()]);
    assert_eq!(status, 0, "{text}");
}

#[test]
fn a_crash_handler_can_allocate_after_the_allocator_has_aborted() {
    // If the thread sees the flag, it overwrites the size of the heap's free end. glibc notices that while it holds its lock.
    const CORRUPTS: &str = r#"
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
static atomic_int flag;
void *volatile block;
static void report(int number) { block = malloc(5000); signal(number, SIG_DFL); raise(number); }
static void *work(void *unused) {
    block = malloc(20000);
    if (flag) *(size_t *)((char *)block + malloc_usable_size(block)) = -8;
    block = malloc(20000);
    return unused;
}
int main(void) {
    signal(SIGABRT, report);
    pthread_t thread;
    pthread_create(&thread, 0, work, 0);
    flag = 1;
    flag = 0;
    pthread_join(thread, 0);
}
"#;
    let place = Place::new("search-handler-allocates");
    place.build("corrupts", CORRUPTS);
    let hunt = report(&place, &["hunt", "--fail-fast", "--", "./corrupts"]).unwrap();
    assert_eq!(hunt["findings"][0]["verdict"], "harmful", "{hunt}");
    assert_eq!(hunt["stats"]["inconclusive"], 0, "{hunt}");
}

#[test]
fn a_crash_handler_can_allocate_after_its_thread_has_ended() {
    // The thread's cache of blocks is freed after its last code has run. The size of the block behind it is overwritten.
    const CORRUPTS: &str = r#"
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
static atomic_int flag;
void *volatile block;
static void report(int number) { block = malloc(5000); signal(number, SIG_DFL); raise(number); }
static void *work(void *unused) {
    block = malloc(500);
    if (flag) ((size_t *)block)[-1] = 1;
    return unused;
}
int main(void) {
    signal(SIGABRT, report);
    pthread_t thread;
    pthread_create(&thread, 0, work, 0);
    flag = 1;
    flag = 0;
    pthread_join(thread, 0);
}
"#;
    let place = Place::new("search-handler-after-end");
    place.build("corrupts", CORRUPTS);
    // No limit ends a run that waits for the allocator. Other threads go on beside an ended one, so the crash need not repeat exactly.
    let (_, text) = place.run(&[
        "hunt",
        "--fail-fast",
        "--timeout",
        "1h",
        "--budget",
        "1h",
        "--effort",
        "normal",
        "--",
        "./corrupts",
    ]);
    assert!(text.contains("abort: abort was called"), "{text}");
}

#[test]
fn races_at_the_end_of_a_long_run_share_one_proof() {
    // The copies of `touch` make several pairs, so a run that ends after two of them shows only the first race.
    const LATE: &str = r#"
#include <pthread.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
volatile int first[2], second;
int rounds;
static inline __attribute__((always_inline)) void touch(int index) { first[index] = 1; }
static void *work(void *unused) {
    for (int i = 0; i < 300000; i++) { pthread_mutex_lock(&lock); rounds++; pthread_mutex_unlock(&lock); }
    pthread_barrier_wait(unused);
    touch(0);
    touch(1);
    second = 1;
    return unused;
}
int main(void) {
    pthread_t a, b;
    void *volatile ballast = __builtin_malloc(2000 << 20);
    pthread_barrier_t barrier;
    pthread_barrier_init(&barrier, 0, 2);
    pthread_create(&a, 0, work, &barrier);
    pthread_create(&b, 0, work, &barrier);
    pthread_join(a, 0);
    pthread_join(b, 0);
}
"#;
    let place = Place::new("search-late-races");
    place.build("late", LATE);
    let suite = report(&place, &["test", "./late"]).unwrap();
    let [first, second] = &suite["findings"].as_array().unwrap()[..] else {
        panic!("{suite}");
    };
    assert_eq!([&first["verdict"], &second["verdict"]], ["real", "real"]);
    assert_eq!(first["replay"], second["replay"]);
}

#[test]
fn a_test_that_repeats_a_sleep_for_minutes_needs_one_run() {
    const SLOW: &str = r#"
#include <pthread.h>
#include <unistd.h>
static void *work(void *unused) {
    for (int round = 0; round < 300; round++) sleep(1);
    return unused;
}
int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, work, 0);
    pthread_join(thread, 0);
}
"#;
    let place = Place::new("search-slow-test");
    place.build("slow", SLOW);
    let (_, text) = place.run(&["test", "--effort=quick", "./slow"]);
    assert!(text.contains("1 test: 1 passed\nno bug found; 1 run,"), "{text}");
}

#[test]
fn a_failure_after_a_long_correct_phase_is_not_blamed_on_that_phase() {
    const LATE: &str = r#"
#include <assert.h>
#include <pthread.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int total, references = 2, closes;
static void *warm_up(void *unused) {
    for (int i = 0; i < 12000; i++) { pthread_mutex_lock(&lock); total++; pthread_mutex_unlock(&lock); }
    return unused;
}
static void *release(void *unused) {
    pthread_mutex_lock(&lock); references--; pthread_mutex_unlock(&lock);
    pthread_mutex_lock(&lock); closes += references == 0; pthread_mutex_unlock(&lock);
    return unused;
}
static void phase(void *(*work)(void *)) {
    pthread_t a, b;
    pthread_create(&a, 0, work, 0); pthread_create(&b, 0, work, 0);
    pthread_join(a, 0); pthread_join(b, 0);
}
int main(void) { phase(warm_up); phase(release); assert(closes == 1); }
"#;
    let place = Place::new("search-late-failure");
    place.build("late", LATE);
    let (status, text) = place.run(&["hunt", "--budget=1m", "--", "./late"]);
    assert_eq!(status, 1, "{text}");
    assert!(!text.contains("(warm_up at") && !text.contains("^ step"), "{text}");
}

#[test]
fn the_replay_of_a_lost_wake_up_names_its_timeout() {
    const WAITS: &str = r#"
#include <pthread.h>
#include <stdatomic.h>
#include <time.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t work = PTHREAD_COND_INITIALIZER;
static atomic_int has_job;
static void *worker(void *unused) {
    while (!has_job) {
        struct timespec limit = {time(0) + 30, 0};
        pthread_mutex_lock(&lock);
        pthread_cond_timedwait(&work, &lock, &limit);
        pthread_mutex_unlock(&lock);
    }
    return unused;
}
int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, worker, 0);
    has_job = 1;
    pthread_cond_signal(&work);
    pthread_join(thread, 0);
}
"#;
    let place = Place::new("search-replayed-timeout");
    place.build("waits", WAITS);
    assert_eq!(place.run(&["hunt", "--", "./waits"]).0, 1);
    let (_, text) = place.run(&["replay", "F1"]);
    assert!(
        text.contains("F1: a wait misses its signal") && !text.contains("for ever"),
        "{text}"
    );
}
