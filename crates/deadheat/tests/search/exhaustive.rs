//! The exhaustive search: its counts, its verdict, and a search that is stopped or split.

use super::report;
use crate::programs::Place;
use serde_json::{Value, json};

/// Each thread increments a counter under a lock, so each order of the critical sections is one execution.
fn counter(threads: u32, rounds: u32) -> String {
    format!(
        "#include <pthread.h>
        pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
        int total;
        void *add(void *unused) {{
            for (int i = 0; i < {rounds}; i++) {{ pthread_mutex_lock(&m); total++; pthread_mutex_unlock(&m); }}
            return 0;
        }}
        int main(void) {{
            pthread_t t[{threads}];
            for (int i = 0; i < {threads}; i++) pthread_create(&t[i], 0, add, 0);
            for (int i = 0; i < {threads}; i++) pthread_join(t[i], 0);
        }}"
    )
}

fn stats(place: &Place, options: &[&str], program: &str) -> Value {
    report(place, &[&["hunt"], options, &["--", program]].concat())
        .map_or(Value::Null, |report| report["stats"].clone())
}

#[test]
fn a_small_program_is_exhaustive_by_default() {
    let place = Place::new("exhaustive-default");
    place.build("counter", &counter(3, 1));
    let (status, text) = place.run(&["hunt", "--quiet", "--require-exhaustive", "--", "./counter"]);
    assert_eq!(status, 0, "{text}");
    assert!(
        text.contains("passed: deadheat found no bug in all 6 distinct schedules under the C11 memory model, with at most 1 spurious"),
        "{text}"
    );
    let stats = stats(&place, &["--memory-model", "sc", "--max-spurious", "0"], "./counter");
    assert_eq!((&stats["exhaustive"], &stats["complete"]), (&json!(true), &json!(true)));
    assert_eq!(
        (&stats["executions"]["count"], &stats["executions"]["memory_model"]),
        (&json!(6), &json!("sc"))
    );
}

#[test]
fn each_memory_model_has_its_own_executions() {
    let place = Place::new("exhaustive-models");
    let source = "#include <pthread.h>
        #include <stdatomic.h>
        atomic_int x, y;
        #define STORE(at) atomic_store_explicit(&at, 1, memory_order_relaxed)
        #define LOAD(at) atomic_load_explicit(&at, memory_order_relaxed)
        int seen[2];
        void *other(void *unused) { STORE(FIRST); SECOND; return 0; }
        int main(void) { pthread_t t; pthread_create(&t, 0, other, 0); OWN; seen[0] = LOAD(x); pthread_join(t, 0); }";
    let store_buffering = source
        .replace("FIRST", "x")
        .replace("SECOND", "seen[1] = LOAD(y)")
        .replace("OWN", "STORE(y)");
    let message_passing = source
        .replace("FIRST", "x")
        .replace("SECOND", "STORE(y)")
        .replace("OWN", "seen[1] = LOAD(y)");
    for (source, expected) in [(store_buffering, [3, 4, 4]), (message_passing, [3, 3, 4])] {
        place.build("litmus", &source);
        let count = |model| stats(&place, &["--memory-model", model], "./litmus")["executions"]["count"].clone();
        assert_eq!(["sc", "tso", "c11"].map(count), expected.map(Value::from), "{source}");
    }
}

#[test]
fn the_standard_library_of_rust_adds_no_executions() {
    let place = Place::new("exhaustive-rust");
    let source = "use std::sync::{Arc, Mutex};
        use std::thread;
        #[test]
        fn independent() {
            let shared = Arc::new(1);
            let all: Vec<_> = (0..4).map(|_| shared.clone()).map(|own| thread::spawn(move || *own)).collect();
            all.into_iter().for_each(|thread| _ = thread.join());
        }
        #[test]
        fn scoped() {
            let total = Mutex::new(0);
            thread::scope(|scope| (0..3).for_each(|_| _ = scope.spawn(|| *total.lock().unwrap() += 1)));
        }";
    place.write("library.rs", source);
    let (status, text) = place.run(&["rustc", "-g", "--edition", "2021", "--test", "library.rs"]);
    assert_eq!(status, 0, "{text}");
    let suite = report(&place, &["test", "./library", "--require-exhaustive"]).unwrap();
    let line = |test: &Value| {
        json!([
            test["name"],
            test["status"],
            test["exhaustive"],
            test["executions"]["count"]
        ])
    };
    let tests: Vec<Value> = suite["tests"].as_array().unwrap().iter().map(line).collect();
    assert_eq!(
        tests,
        [
            json!(["independent", "clean", true, 1]),
            json!(["scoped", "clean", true, 6])
        ]
    );
}

#[test]
fn a_stopped_search_continues_and_shards_divide_it() {
    let place = Place::new("exhaustive-parts");
    place.build("counter", &counter(3, 3));
    // 9! / (3! 3! 3!) orders.
    let all = json!(1680);
    // At any speed, some of these budgets end within the search.
    for budget in (0..).map(|round| format!("{}ms", 50 << round)) {
        let options = ["--effort", "exhaustive", "--budget", &budget, "-j", "1"];
        let stats = stats(&place, &options, "./counter");
        if stats["exhaustive"] == true {
            assert_eq!(stats["executions"]["count"], all, "{stats}");
            assert!(stats["runs"].as_u64() < all.as_u64(), "it began again: {stats}");
            break;
        }
    }
    for (shard, store) in [("1/2", "shards/1"), ("2/2", "shards/2")] {
        let stats = stats(
            &place,
            &["--effort", "exhaustive", "--shard", shard, "--store", store],
            "./counter",
        );
        assert_eq!(stats["exhaustive"], false, "a shard alone: {stats}");
        assert!(stats["executions"]["count"].as_u64() < all.as_u64());
    }
    let merged = report(&place, &["merge", "--store", "merged", "shards"]).unwrap();
    assert_eq!(
        (&merged["stats"]["exhaustive"], &merged["stats"]["executions"]["count"]),
        (&json!(true), &all)
    );
}

#[test]
fn what_cannot_be_enumerated_is_not_called_exhaustive() {
    let place = Place::new("exhaustive-refused");
    let racy = counter(2, 1)
        .replace("pthread_mutex_lock(&m);", "")
        .replace("pthread_mutex_unlock(&m);", "");
    let piped = "#include <pthread.h>
        #include <unistd.h>
        int ends[2];
        void *tell(void *unused) { return (void *)write(ends[1], \"x\", 1); }
        int main(void) { char c; pthread_t t; pipe(ends); pthread_create(&t, 0, tell, 0); read(ends[0], &c, 1); pthread_join(t, 0); }";
    for (source, shortfall, expected) in [(racy.as_str(), "failure", 1), (piped, "external", 3)] {
        place.build("program", source);
        let stats = stats(&place, &["--effort", "exhaustive"], "./program");
        assert_eq!(
            (&stats["exhaustive"], &stats["executions"]["shortfall"]),
            (&json!(false), &json!(shortfall))
        );
        let (status, text) = place.run(&["hunt", "--quiet", "--require-exhaustive", "--", "./program"]);
        assert_eq!(status, expected, "{text}");
        assert!(!text.lines().any(|line| line.contains("no bug in all")), "{text}");
    }
}

#[test]
fn the_verdict_names_the_bounds_that_left_something_out() {
    let place = Place::new("exhaustive-bounds");
    let source = "#include <assert.h>
        #include <pthread.h>
        #include <time.h>
        pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
        pthread_cond_t c = PTHREAD_COND_INITIALIZER;
        int ready;
        void *tell(void *unused) { pthread_mutex_lock(&m); ready = 1; pthread_cond_signal(&c); pthread_mutex_unlock(&m); return 0; }
        int main(void) {
            struct timespec end = {time(0) + 60};
            pthread_t t;
            pthread_create(&t, 0, tell, 0);
            pthread_mutex_lock(&m);
            for (int round = 0; round < 2 && !ready; round++) pthread_cond_timedwait(&c, &m, &end);
            assert(ready);
            pthread_mutex_unlock(&m);
            pthread_join(t, 0);
        }";
    place.build("patient", source);
    let (status, text) = place.run(&["hunt", "--quiet", "--max-spurious", "2", "--", "./patient"]);
    assert!(status == 1 && text.contains("wakes up spuriously"), "{text}");
    place.build("patient", &source.replace("round < 2 && ", ""));
    let (status, text) = place.run(&["hunt", "--quiet", "--require-exhaustive", "--", "./patient"]);
    assert!(
        status == 0 && text.contains("each, no timeout over 2 s expires"),
        "{text}"
    );
}
