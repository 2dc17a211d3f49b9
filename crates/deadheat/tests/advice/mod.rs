//! A report names the place to fix, and gives only advice that is right.

use crate::programs::Place;
use crate::snapshots::assert_advice;

/// The text of a default hunt in one of the programs here.
macro_rules! report {
    ($file:literal $(, $flag:literal)*) => {{
        let place = Place::new(concat!("advice-", $file));
        let (compiler, standard) = if $file.ends_with(".c") {
            ("cc", "-std=gnu11")
        } else {
            ("c++", "-std=c++20")
        };
        let program = place.build_with(compiler, $file, include_str!($file), &["-O1", "-w", standard $(, $flag)*]);
        let (_, report) = place.run(&["hunt", "-q", "--budget", "10m", "--", program.to_str().unwrap()]);
        report.replace(concat!($file, ":"), "line ")
    }};
}

fn assert_has(report: &str, parts: &[&str]) {
    for part in parts {
        assert!(report.contains(part), "{part}: {report}");
    }
}

fn advice(report: &str) -> Vec<&str> {
    report
        .lines()
        .filter_map(|line| line.strip_prefix("  help: "))
        .collect()
}

#[test]
fn a_lock_whose_use_would_deadlock_is_not_recommended() {
    let report = report!("advice_names_callers_lock.c");
    assert_advice("advice_names_callers_lock", &report);
    let [advice] = advice(&report)[..] else {
        panic!("{report}")
    };
    assert_has(
        advice,
        &[
            "mutex `engine` is unlocked at line 13",
            "keep it locked for the access at line 14",
        ],
    );
}

#[test]
fn a_mutex_is_not_recommended_against_closing_a_descriptor_in_use() {
    let report = report!("closed_descriptor.c");
    assert_has(&report, &["closes or replaces the descriptor", "uses the descriptor"]);
    assert!(advice(&report).is_empty(), "{report}");
}

#[test]
fn only_the_orderings_that_are_needed_are_recommended() {
    let report = report!("advice_names_static_guard.cpp");
    assert_advice("advice_names_static_guard", &report);
    let advice = advice(&report);
    assert_eq!(advice.len(), 3, "{report}");
    for (advice, line) in advice.iter().zip(["line 30", "line 32", "line 37"]) {
        assert_has(advice, &[line, "seq_cst (tested)"]);
    }
}

#[test]
fn a_fault_in_an_atomic_operation_has_its_own_frame() {
    let report = report!("crash_in_counter_chain.c");
    assert_advice("crash_in_counter_chain", &report);
    assert_has(
        &report,
        &["in peek at line 10", "in total at line 14", "in scrape at line 17"],
    );
    assert!(!report.contains("dh_"), "{report}");
}

#[test]
fn a_fatal_message_in_a_long_loop_has_its_callers_and_a_short_trace() {
    let report = report!("fatal_log_hides_caller.c");
    assert_advice("fatal_log_hides_caller", &report);
    assert_has(
        &report,
        &[
            "output | CRITICAL: holders > 0",
            "in intern at line 22",
            "(drop at line 30",
            "trace, with",
        ],
    );
}

#[test]
fn the_wait_of_an_idle_worker_is_not_blamed() {
    let report = report!("idle_workers_take_the_blame.c");
    assert_advice("idle_workers_take_the_blame", &report);
    let [advice] = advice(&report)[..] else {
        panic!("{report}")
    };
    assert_has(advice, &["the signal at line 13", "the wait at line 38", "(tested)"]);
}

#[test]
fn a_hang_in_the_default_schedule_shows_the_read_and_the_write_that_it_missed() {
    let report = report!("stop_skipped_before_start.c");
    assert_advice("stop_skipped_before_start", &report);
    assert_has(
        &report,
        &[
            "main atomically reads `members` = 0",
            "T1 atomically updates `members` = 1",
        ],
    );
    assert!(advice(&report).is_empty(), "{report}");
}

#[test]
fn fields_of_heap_blocks_are_named_and_a_missing_lock_is_tested() {
    let report = report!("heap_fields.cpp");
    let parts = [
        "on field `Cache.stats.misses` of a heap block",
        "on field `Cache.keys` (`std::vector<int>`)",
        "on field `Slot.state`",
        // The caller's line selects a member of another type that fits the block.
        "on field `Queue.count`",
        // A type of the same size is no reason to name a field.
        "on heap block of 16 bytes, offset 4",
        "so hold it there too",
    ];
    assert_has(&report, &parts);
}

#[test]
fn a_block_is_not_named_after_the_pointer_that_leads_to_it() {
    let report = report!("followed_pointers.cpp");
    assert_has(&report, &["on heap block of 40 bytes", "on field `Private.reported`"]);
}

#[test]
fn the_last_line_leads_to_commands_that_find_the_store_of_a_suite() {
    let place = Place::new("advice-store");
    let built = place.build_with("cc", "race.c", include_str!("advice_names_callers_lock.c"), &["-O1"]);
    std::fs::create_dir(place.join("build")).unwrap();
    std::fs::rename(built, place.join("build/race")).unwrap();
    let run = |arguments: &[&str]| {
        let output = place
            .tool(arguments)
            .env("DEADHEAT_CACHE", place.join("cache"))
            .output()
            .unwrap();
        (output.status.code().unwrap(), crate::programs::text(&output))
    };
    assert_has(
        &run(&["test", "build/race"]).1,
        &["failed: deadheat found 1 bug.", "Fix F1, and check the fix with"],
    );
    assert!(!place.join(".deadheat").exists());
    assert_has(
        &run(&["report", "f1"]).1,
        &["F1 bug (no failure seen): data race", "95 % confidence"],
    );
    assert_has(&run(&["report", "F9"]).1, &["there is no finding F9"]);
    assert_eq!([run(&["replay", "F1"]).0, run(&["verify", "F1"]).0], [0, 1]);
}

#[test]
fn closing_a_window_is_recommended_only_if_the_failure_is_then_gone() {
    let report = report!("two_windows.c", "-DONE_WINDOW");
    assert_has(
        &advice(&report).concat(),
        &["between line 9", "and line 10", "(tested)"],
    );
    let report = report!("two_windows.c");
    assert_has(&report, &["bug: atomicity violation"]);
    assert!(advice(&report).is_empty(), "{report}");
}

#[test]
fn a_tail_call_keeps_its_caller_in_the_stack() {
    assert_has(&report!("tail_call.c", "-O2"), &["count_without_lock at line 7"]);
}

#[test]
fn a_race_by_a_weak_ordering_shows_the_store_and_the_load() {
    let report = report!("relaxed_pointer.c");
    let [advice] = advice(&report)[..] else {
        panic!("{report}")
    };
    assert_has(
        advice,
        &[
            "store at line 14",
            "load at line 22",
            "; add acquire ordering to the load",
        ],
    );
}

#[test]
fn findings_are_numbered_in_the_order_of_the_report() {
    let place = Place::new("advice-numbers");
    place.build("late_crash", include_str!("late_crash.c"));
    let (_, report) = place.run(&["hunt", "-q", "--budget", "10m", "--", "./late_crash"]);
    assert!(report.starts_with("F1 bug: "), "{report}");
    assert_has(&report, &["\nF2 bug (no failure seen): data race"]);
    assert_has(&place.run(&["report"]).1, &["\nF1 bug: "]);
    assert_has(&place.run(&["replay", "F1"]).1, &["F1: abort", "repeated exactly"]);
}

#[test]
fn advice_names_every_place_that_must_change() {
    let cases = [
        (
            include_str!("../../../../cases/c/summary/function_pointer.c"),
            "the one at p.c:21:5 does not",
        ),
        (
            include_str!("../../../../cases/c/parallel/not_all_joined.c"),
            "; do the same at p.c:18:10",
        ),
        (
            include_str!("../../../../cases/c/atomic/release_only_update.c"),
            "make this operation acq_rel",
        ),
        (
            include_str!("../../../../cases/c/buffers/token_position.c"),
            "hold one mutex around both calls",
        ),
    ];
    for (number, (source, part)) in cases.into_iter().enumerate() {
        let place = Place::new(&format!("advice-places-{number}"));
        place.build_with("cc", "p.c", source, &["-O1"]);
        assert_has(
            &advice(&place.run(&["hunt", "--budget", "10m", "./p"]).1).concat(),
            &[part],
        );
    }
}

#[test]
fn a_lock_that_leaves_the_failure_is_not_recommended() {
    let place = Place::new("advice-window");
    let source = include_str!("../../../../cases/rust/collections/vector.rs");
    place.write("vector.rs", source);
    let mut rustc = std::process::Command::new(crate::programs::dist().join("bin/deadheat"));
    rustc.args(["rustc", "-g", "-Copt-level=1", "--edition=2021", "vector.rs"]);
    assert!(rustc.current_dir(place.join(".")).status().unwrap().success());
    let (_, report) = place.run(&["hunt", "--budget", "10m", "./vector"]);
    // The program also has an atomicity violation between two calls of `next`, with advice of its own.
    let race = report.split("\nF2 ").next().unwrap();
    assert!(
        race.contains("F1 bug: data race") && advice(race).is_empty(),
        "{report}"
    );
}

#[test]
fn no_advice_adds_a_lock_order_or_changes_a_callback_or_a_constructor() {
    let cases = [
        ("helper", "cause: the accesses hold different locks"),
        ("callback", "cause: each thread holds one lock from"),
        ("renewed", "data race"),
    ];
    let hunt = hunter("callers.cpp", include_str!("callers.cpp"));
    for (mode, part) in cases {
        let report = hunt(mode);
        assert!(report.contains(part) && advice(&report).is_empty(), "{report}");
    }
}

#[test]
fn an_edit_that_depends_on_the_design_is_not_recommended() {
    let cases = [
        ("transaction", "holds mutex `writer`, and the one at library.cpp:7"),
        ("relock", "again at p.cpp:30:49, inside the call at p.cpp:27"),
        ("check", "cause: another thread runs between p.cpp:56"),
        ("null", "in dispatch at p.cpp:33"),
    ];
    let hunt = hunter("p.cpp", include_str!("unknown_edits.cpp"));
    for (mode, part) in cases {
        let report = hunt(mode);
        assert!(report.contains(part) && advice(&report).is_empty(), "{report}");
    }
    assert_has(&advice(&hunt("unlock")).concat(), &["nothing orders the two accesses"]);
    assert_has(&hunt("owners"), &["T1 writes 4 bytes, holding no lock"]);
}

/// Builds a C++ program, and returns a function that gives the report of a hunt with one argument.
fn hunter(file: &str, source: &str) -> impl Fn(&str) -> String + use<> {
    let place = Place::new(&format!("advice-modes-{file}"));
    let program = place.build_with("c++", file, source, &["-O1", "-std=c++20"]);
    move |mode| {
        let arguments = ["hunt", "--budget", "10m", "--", program.to_str().unwrap(), mode];
        place.run(&arguments).1
    }
}

#[test]
fn no_ordering_is_recommended_for_a_value_that_the_load_has_passed_over() {
    let place = Place::new("advice-sequence");
    let source = include_str!("../../../../cases/c/atomic/release_sequence_broken.c");
    place.build_with("cc", "p.c", source, &["-O1"]);
    let (_, report) = place.run(&["hunt", "--budget", "10m", "./p"]);
    assert!(
        report.contains("F1 bug (no failure seen)") && !report.contains("acquire ordering"),
        "{report}"
    );
}

#[test]
fn the_place_to_fix_is_shown_behind_wrappers_and_harmless_reads() {
    let hunt = hunter("hidden.cpp", include_str!("hidden_places.cpp"));
    let parts = [
        "--> hidden.cpp:23",
        "after it at hidden.cpp:28",
        "called from notify:23",
    ];
    assert_has(&hunt("deadlock"), &parts);
    assert_has(&hunt("timeout"), &["T1 waits", "(serve at hidden.cpp:53"]);
    assert_has(
        &hunt("check"),
        &["(add_child at hidden.cpp:38", "(close_all at hidden.cpp:45"],
    );
}

#[test]
fn one_mutex_across_an_update_is_recommended_only_if_it_covers_every_access() {
    let hunt = hunter("split.cpp", include_str!("split_updates.cpp"));
    let across = "hold one mutex across both";
    assert_has(&advice(&hunt("alone")).concat(), &["the read at split.cpp:10", across]);
    for mode in ["third", "calls"] {
        let report = hunt(mode);
        assert!(report.contains("data race") && !report.contains(across), "{report}");
    }
    assert_has(&advice(&hunt("destroyed")).concat(), &["keep it alive until"]);
}

#[test]
fn no_lock_is_recommended_for_an_access_and_for_its_caller() {
    let place = Place::new("advice-nested");
    let source = include_str!("../../../../cases/c/buffers/sorted.c");
    place.build_with("cc", "p.c", source, &["-O1"]);
    let (status, report) = place.run(&["hunt", "--budget", "10m", "./p"]);
    assert!(status == 1 && !report.contains("do the same at p.c:17"), "{report}");
}

#[test]
fn advice_for_rust_names_all_loads_and_no_lock_that_both_threads_read() {
    let hunt = |name: &str, level: &str, source: &str| {
        let place = Place::new(&format!("advice-{name}"));
        place.write("p.rs", source);
        let mut rustc = std::process::Command::new(crate::programs::dist().join("bin/deadheat"));
        rustc.args(["rustc", "-g", level, "--edition=2021", "p.rs"]);
        assert!(rustc.current_dir(place.join(".")).status().unwrap().success());
        // Advice needs a control search that finds the bug twice. About three seeds in four have one for the sequence lock.
        place.run(&["hunt", "--budget", "10m", "--seed", "1", "./p"]).1
    };
    let source = include_str!("../../../../cases/rust/weak/seqlock.rs");
    let report = hunt("seqlock", "-Copt-level=1", source);
    assert_has(&advice(&report).concat(), &["p.rs:20:25 acquire", "p.rs:20:45 acquire"]);
    let source = include_str!("../../../../cases/rust/rwlock/writes_as_reader.rs");
    let report = hunt("readers", "-Copt-level=2", source);
    assert!(
        report.contains("F1 bug (no failure seen)") && !report.contains("hold it there"),
        "{report}"
    );
}

#[test]
fn a_write_under_a_read_guard_is_told_to_lock_for_writing() {
    let place = Place::new("advice-read-guards");
    place.write("guards.rs", include_str!("read_guards.rs"));
    let (status, output) = place.run(&["rustc", "-g", "guards.rs"]);
    assert_eq!(status, 0, "{output}");
    let (_, report) = place.run(&["hunt", "-q", "--budget", "10m", "--effort", "normal", "--", "./guards"]);
    assert_has(&report, &["only for reading; hold it for writing at guards.rs:9"]);
    assert!(
        !report.contains("no lock") && !report.contains("hold it there too"),
        "{report}"
    );
}
