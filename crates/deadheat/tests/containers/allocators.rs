//! Programs that use another allocator than the C library's.

use super::real;
use crate::programs::{Place, text};
use serde_json::Value;

const ALLOCATORS: [&str; 3] = ["libjemalloc.so.2", "libmimalloc.so.2", "libtcmalloc_minimal.so.4"];

/// Without an argument the threads share blocks correctly. With one, they race on a block or use it after `delete`.
const PROGRAM: &str = r#"#include <atomic>
#include <cstdlib>
#include <cstring>
#include <mutex>
#include <thread>
struct Block { volatile long words[8]; };
template <class A, class B> void both(A a, B b) { std::thread x(a), y(b); x.join(); y.join(); }
int main(int count, char **words) {
    std::atomic<Block *> shared{new Block{}};
    if (count == 1) {
        std::mutex lock;
        auto replace = [&] {
            for (int i = 0; i < 10; i++) {
                Block *block = new Block{};
                { std::lock_guard<std::mutex> guard(lock); block = shared.exchange(block); }
                block->words[0] = 1;
                delete block;
            }
        };
        both(replace, replace);
    } else if (!strcmp(words[1], "race")) {
        auto *counter = (volatile int *)calloc(1, 64);
        auto write = [&] { *counter = 1; };
        both(write, write);
    } else {
        both([&] { if (Block *block = shared) (void)block->words[3]; }, [&] { delete shared.exchange(nullptr); });
    }
}
"#;

fn hunt(place: &Place, preload: &str, command: &[&str], status: i32) -> Value {
    let store = format!("store-{preload}");
    let options = ["hunt", "--format", "json", "--runs", "8", "--store", &store, "--"];
    let mut tool = place.tool(&[&options, command].concat());
    let output = tool.env("LD_PRELOAD", preload).output().unwrap();
    assert_eq!(output.status.code(), Some(status), "{preload}: {}", text(&output));
    assert!(!text(&output).contains("cannot be preloaded"), "{}", text(&output));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["stats"]["inconclusive"], 0, "{preload}: {report}");
    report
}

fn check(place: &Place, allocator: &str, preload: &str) {
    let correct = hunt(place, preload, &["./blocks"], 0);
    assert_eq!(correct["stats"]["complete"], true, "{allocator}: {correct}");
    let race = hunt(place, preload, &["./blocks", "race"], 1);
    assert_eq!(real(&race).len(), 1, "{allocator}: {race}");
    let freed = hunt(place, preload, &["./blocks", "freed"], 1);
    let is_freed_use = |finding: &&Value| finding["harm"]["kind"] == "use-after-free";
    assert!(real(&freed).iter().any(is_freed_use), "{allocator}: {freed}");
}

#[test]
fn a_preloaded_allocator_hides_no_bug_and_adds_none() {
    let place = Place::new("preloaded-allocator");
    place.build_with("c++", "blocks.cc", PROGRAM, &["-O1"]);
    for allocator in ALLOCATORS {
        check(&place, allocator, allocator);
    }
}

#[test]
fn a_linked_allocator_hides_no_bug_and_adds_none() {
    let place = Place::new("linked-allocator");
    let library = format!("-l:{}", ALLOCATORS[2]);
    place.build_with("c++", "blocks.cc", PROGRAM, &["-O1", "-Wl,-z,now", &library]);
    check(&place, ALLOCATORS[2], "");
}

#[test]
fn a_calloc_that_synchronises_inside_pthread_create_stops_no_run() {
    let source = "#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
void *__libc_calloc(size_t, size_t);
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_long calls;
static volatile int shared;
void *calloc(size_t count, size_t size) {
    calls++;
    pthread_mutex_lock(&lock);
    void *block = __libc_calloc(count, size);
    pthread_mutex_unlock(&lock);
    return block;
}
static void *work(void *unused) { shared = 1; return calloc(1, 1); }
int main(void) {
    pthread_t threads[6];
    for (int i = 0; i < 6; i++) pthread_create(&threads[i], 0, work, 0);
    for (int i = 0; i < 6; i++) pthread_join(threads[i], 0);
}
";
    let place = Place::new("own-calloc");
    place.build_with("cc", "own.c", source, &["-O1", "-fno-builtin"]);
    let report = hunt(&place, "", &["./own"], 1);
    assert_eq!(real(&report).len(), 1, "{report}");
}
