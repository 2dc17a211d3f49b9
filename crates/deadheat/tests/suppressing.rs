//! Suppression files and the user's own exit status.

use crate::programs::Place;

/// A race in `counts`, called by two threads, and a mutex that is given back twice by `main`.
const PROGRAM: &str = "#include <pthread.h>\n\
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;\nint requests;\n\
    __attribute__((noinline)) static void counts(void) { requests++; }\n\
    static void *serves(void *a) { counts(); return a; }\n\
    int main(void) { pthread_t t; pthread_create(&t, 0, serves, 0); counts(); pthread_join(t, 0);\n\
    pthread_mutex_lock(&lock); pthread_mutex_unlock(&lock); return pthread_mutex_unlock(&lock); }\n";

/// Its consumer aborts unless the producer, who is started before, was there.
const SLOT: &str = "#include <pthread.h>\n#include <stdlib.h>\n\
    int *slot;\n\
    static void *producer(void *a) { slot = malloc(4); return a; }\n\
    static void *consumer(void *a) { if (!slot) abort(); return a; }\n\
    int main(void) { pthread_t t, u; pthread_create(&t, 0, producer, 0); \
    pthread_create(&u, 0, consumer, 0); pthread_join(t, 0); return pthread_join(u, 0); }\n";

#[test]
fn what_is_suppressed_is_not_tried_not_reported_and_counted() {
    let place = Place::new("suppressed");
    place.build("server", PROGRAM);
    let hunt = |more: &[&str]| {
        let arguments = [&["hunt", "--runs", "4", "--exit-code", "66"], more, &["--", "./server"]].concat();
        place.run(&arguments)
    };
    let (status, told) = hunt(&[]);
    assert_eq!(status, 66, "{told}");
    assert!(told.contains("data race on global `requests`"), "{told}");
    assert!(told.contains("unlocks mutex `lock`, which nobody holds"), "{told}");
    // The store knows both: a later hunt leaves them out all the same.
    place.write("race.supp", "# a statistic\nrace:^counts$\n");
    let (status, told) = hunt(&["--suppressions", "race.supp"]);
    assert_eq!(status, 66, "{told}");
    assert!(!told.contains("data race"), "{told}");
    assert!(told.contains("suppressed by race:^counts$ (race.supp:2): 1"), "{told}");
    assert!(!told.contains("unproven"), "{told}");
    place.write("both.supp", "race:requests\nmutex:server\nsignal:*\n");
    let (status, told) = hunt(&["--suppressions", "both.supp"]);
    assert_eq!(status, 0, "{told}");
    assert!(
        told.contains("no bug found") && told.contains("2 suppressed"),
        "{told}"
    );
}

#[test]
fn a_wrong_line_is_named() {
    let place = Place::new("wrong-suppression");
    place.build("server", PROGRAM);
    place.write("wrong.supp", "race:f\nleak:g\n");
    for command in ["hunt", "detect", "confirm"] {
        let (status, told) = place.run(&[command, "--suppressions", "wrong.supp", "--", "./server"]);
        assert_eq!(status, 2, "{told}");
        assert!(told.contains("wrong.supp:2: unknown type `leak`"), "{told}");
    }
    let (status, told) = place.run(&["hunt", "--suppressions", "none.supp", "--", "./server"]);
    assert!(status == 2 && told.contains("none.supp"), "{told}");
}

#[test]
fn the_crash_that_a_race_causes_is_suppressed_and_reported_with_it() {
    let place = Place::new("laid");
    place.write("race.supp", "race:consumer\n");
    place.build("slot", SLOT);
    let kinds = |more: &[&str]| {
        let told = place
            .run(&[&["hunt", "--format", "json"], more, &["--", "./slot"]].concat())
            .1;
        let report: serde_json::Value = serde_json::from_str(&told).expect("JSON");
        let findings = report["findings"].as_array().expect("findings").clone();
        findings.iter().map(|f| f["kind"].clone()).collect::<Vec<_>>()
    };
    assert!(kinds(&["--suppressions", "race.supp"]).is_empty());
    assert_eq!(kinds(&[]), ["data-race"]);
    let (_, told) = place.run(&["report", "--format", "json"]);
    assert!(told.contains("data-race") && !told.contains("\"crash\""), "{told}");
}

/// The reader can see `ready` before `data`. Only `main` checks the result, so the failure's stack names neither thread's function.
const RELAXED_FLAG: &str = "#include <assert.h>\n#include <pthread.h>\n#include <stdatomic.h>\n\
    atomic_int data, ready; int seen = 42;\n\
    static void *publishes(void *a) { atomic_store_explicit(&data, 42, memory_order_relaxed);\n\
    atomic_store_explicit(&ready, 1, memory_order_relaxed); return a; }\n\
    static void *reads(void *a) { if (atomic_load_explicit(&ready, memory_order_relaxed))\n\
    seen = atomic_load_explicit(&data, memory_order_relaxed); return a; }\n\
    int main(void) { pthread_t t, u; pthread_create(&t, 0, publishes, 0); pthread_create(&u, 0, reads, 0);\n\
    pthread_join(t, 0); pthread_join(u, 0); assert(seen == 42); }\n";

/// The waiter does not check its condition again, so only a spurious wake-up makes `main` fail.
const IF_AROUND_WAIT: &str = "#include <assert.h>\n#include <pthread.h>\n\
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; pthread_cond_t set = PTHREAD_COND_INITIALIZER; int value, seen;\n\
    static void *waits(void *a) { pthread_mutex_lock(&lock); if (!value) pthread_cond_wait(&set, &lock);\n\
    seen = value; pthread_mutex_unlock(&lock); return a; }\n\
    static void *sets(void *a) { pthread_mutex_lock(&lock); value = 1; pthread_cond_signal(&set);\n\
    pthread_mutex_unlock(&lock); return a; }\n\
    int main(void) { pthread_t t, u; pthread_create(&t, 0, waits, 0); pthread_create(&u, 0, sets, 0);\n\
    pthread_join(t, 0); pthread_join(u, 0); assert(seen); }\n";

#[test]
fn a_stale_read_or_a_spurious_wake_up_is_a_deciding_event() {
    for (name, source, functions) in [
        ("flag", RELAXED_FLAG, &["publishes", "reads"][..]),
        ("wait", IF_AROUND_WAIT, &["waits"]),
    ] {
        let place = Place::new(&format!("suppressed-{name}"));
        place.build(name, source);
        let hunt = |function: &str| {
            place.write("known.supp", &format!("race:^{function}$\n"));
            place.run(&["hunt", "--suppressions", "known.supp", "--", &format!("./{name}")])
        };
        let (status, output) = hunt("unrelated");
        assert_eq!(status, 1, "{output}");
        for function in functions {
            let (status, output) = hunt(function);
            assert!(status == 0 && output.contains("1 suppressed"), "{function}: {output}");
        }
    }
}
