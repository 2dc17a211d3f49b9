//! A report is about one run, and what it says of that run is true.

use crate::programs::Place;
use serde_json::Value;

/// The terminal report of a program in `explanations/`.
macro_rules! report {
    ($file:literal) => {
        report($file, include_str!(concat!("explanations/", $file)))
    };
}

fn report(file: &str, source: &str) -> String {
    let (name, language) = file.split_once('.').unwrap();
    let place = Place::new(name);
    match language {
        "c" => place.build_with("cc", file, source, &["-O1"]),
        _ => place.build_with("c++", file, source, &["-O1", "-std=c++20"]),
    };
    place.run(&["hunt", "--quiet", "--", &format!("./{name}")]).1
}

#[track_caller]
fn check(text: &str, wanted: &[&str], unwanted: &[&str]) {
    wanted
        .iter()
        .for_each(|part| assert!(text.contains(part), "no {part}: {text}"));
    unwanted
        .iter()
        .for_each(|part| assert!(!text.contains(part), "{part}: {text}"));
}

#[test]
fn a_step_that_was_preempted_counts_where_it_is_made() {
    let text = report!("blames_join_not_store.c");
    check(
        &text,
        &["with step 5 before step 4", "main atomically writes `hook`"],
        &["waits for the end"],
    );
}

#[test]
fn a_lock_lies_in_the_block_that_is_allocated() {
    let text = report!("lock_placed_in_dead_allocation.cpp");
    check(&text, &["condition variable `Feed.filled`"], &[]);
}

#[test]
fn assembly_gets_no_advice_to_rebuild() {
    let text = report!("rebuild_advised_for_own_asm.c");
    check(&text, &["assembly in rebuild_advised_for_own_asm.c"], &["rebuild it"]);
}

#[test]
fn a_semaphore_that_signals_has_no_holder() {
    let text = report!("signal_semaphore_as_lock.cpp");
    let marks = [
        "19 |     w.wake.release();\n        |",
        "20 |     w.stop = true;\n        |",
    ];
    check(
        &text,
        &["waits for semaphore `w.wake`", marks[0], marks[1]],
        &["holds", "holding", "lock `"],
    );
}

#[test]
fn a_failure_of_the_default_schedule_is_not_blamed_on_an_earlier_lock() {
    let text = report!("startup_lock_blamed_for_slow_close.c");
    check(
        &text,
        &["pthread_cond_timedwait(&changed", "pthread_cond_broadcast(&changed"],
        &["`registry`"],
    );
}

#[test]
fn a_descriptor_has_no_value_and_no_internal_name() {
    let text = report!("trace_names_descriptor_table.c");
    check(
        &text,
        &["T1 closes or replaces descriptor 3"],
        &["dh_descriptors", "memory held"],
    );
}

#[test]
fn a_signal_that_ends_a_wait_is_named() {
    let text = report!("trace_omits_interrupted_wait.c");
    check(
        &text,
        &["semaphore `rendered`, and a signal interrupts that call (EINTR)"],
        &[],
    );
}

#[test]
fn a_crash_without_a_place_says_why() {
    let source = "#include <pthread.h>\nstatic _Atomic int phase;\nint *nowhere;\n\
        __attribute__((nodebug)) static void *work(void *unused) { if (phase == 1) *nowhere = 1; return unused; }\n\
        int main(void) { pthread_t t; pthread_create(&t, 0, work, 0); phase = 1; phase = 2; pthread_join(t, 0); }";
    check(
        &report("placeless.c", source),
        &["SIGSEGV", "the crash has no place"],
        &[],
    );
}

#[test]
fn the_report_and_the_replay_use_one_run_unless_a_test_is_named() {
    let place = Place::new("one-run");
    place.build("pool", include_str!("explanations/pool.c"));
    let tests =
        [("small", 0), ("large", 9), ("middle", 3)].map(|(name, jobs)| format!("add_test({name} ./pool {jobs})\n"));
    place.write("CTestTestfile.cmake", &tests.concat());
    let finding = |command: &[&str]| {
        place.run(&[command, &["--format", "json", "--output", "report.json"]].concat());
        let report: Value = serde_json::from_slice(&std::fs::read(place.join("report.json")).unwrap()).unwrap();
        report["findings"][0].clone()
    };
    let replayed = |options: &[&str]| {
        place.run(&[&["bundle", "F1", "--output", "run.tar.gz"], options].concat());
        let (status, text) = place.run(&["replay", "--dry-run", "run.tar.gz"]);
        assert_eq!(status, 0, "{text}");
        let jobs = text.rsplit_once("pool ").unwrap_or_else(|| panic!("{text}")).1;
        jobs[..1].to_owned()
    };
    for options in [&[][..], &["--filter", "middle"]] {
        let shown = finding(&[&["test", ".", "--quiet", "-j", "1"], options].concat());
        assert_eq!(finding(&["report"])["replay"], shown["replay"]);
        assert_eq!(replayed(&[]), if options.is_empty() { "0" } else { "3" }, "{shown}");
    }
    assert_eq!(replayed(&["--test", "large"]), "9");
    assert_eq!(place.run(&["replay", "F1", "--test", "large"]).0, 0);
    let (status, text) = place.run(&["replay", "F1", "--test", "huge"]);
    assert!(
        status == 3 && text.contains("it has one of") && text.contains("large"),
        "{text}"
    );
}
