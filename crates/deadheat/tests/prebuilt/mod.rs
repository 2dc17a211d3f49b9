//! Programs that synchronise through a prebuilt library, which the runtime rewrites.

mod frameworks;

use crate::programs::{Place, text};
use std::process::Command;

fn project(name: &str) -> Place {
    project_with(name, &[])
}

/// The library is built with these further options.
fn project_with(name: &str, options: &[&str]) -> Place {
    let place = Place::new(name);
    place.write("library.c", include_str!("library.c"));
    place.write("idle.c", "int idle;");
    for (source, library) in [("library.c", "libsync.so"), ("idle.c", "libidle.so")] {
        let mut gcc = Command::new("gcc");
        gcc.args(["-O2", "-s", "-shared", "-fPIC", "-Wl,--build-id", source, "-o", library]);
        assert!(
            gcc.args(options)
                .current_dir(place.join(""))
                .status()
                .unwrap()
                .success()
        );
    }
    let flags = ["-O1", "-L.", "-Wl,--no-as-needed,-rpath,$ORIGIN", "-lsync", "-lidle"];
    place.build_with("cc", "program.c", include_str!("program.c"), &flags);
    place
}

/// The exit status and the output of a hunt that compares runs in place with others.
fn hunt(place: &Place, arguments: &[&str]) -> (i32, String) {
    let mut tool = place.tool(&[
        "hunt",
        "--budget",
        "10m",
        "--no-reuse",
        "--store",
        arguments[0],
        "--",
        "./program",
    ]);
    tool.env("DEADHEAT_CACHE", place.join("cache"))
        .env("DEADHEAT_IN_PLACE", "check");
    let output = tool.args(arguments).output().unwrap();
    (output.status.code().unwrap(), text(&output))
}

fn assert_has(report: &str, parts: &[&str]) {
    for part in parts {
        assert!(report.contains(part), "{part}: {report}");
    }
}

#[test]
fn correct_programs_are_complete_and_only_the_entered_library_is_named() {
    let place = project("prebuilt-correct");
    for mode in ["mutexes", "spin-locks", "hand-off", "cycles"] {
        let (status, report) = hunt(&place, &[mode]);
        assert_has(&report, &["\npassed: ", "libsync.so"]);
        assert!(
            status == 0 && !report.contains("libidle") && !report.contains("F1"),
            "{report}"
        );
    }
}

#[test]
fn a_deadlock_names_the_call_the_lock_and_its_holder() {
    let place = project("prebuilt-deadlocks");
    let holder = "thread T1 waits for lock `first`, which the main thread holds";
    assert_has(
        &hunt(&place, &["Mutexes"]).1,
        &["bug: deadlock", holder, "inside `mutex_lock`"],
    );
    let (_, report) = place.run(&["hunt", "--budget", "10m", "--fail-fast", "--", "./program", "Sleeping"]);
    assert_has(
        &report,
        &["bug: deadlock", "waits for lock `first`, which thread T1 holds"],
    );
}

#[test]
fn an_access_after_an_unlock_races_with_one_under_the_lock() {
    let place = project("prebuilt-races");
    for mode in ["Race", "Unlocked"] {
        let parts = [
            "bug (no failure seen): data race on global `data`",
            "holding lock `first`",
            "holding no lock",
        ];
        assert_has(&hunt(&place, &[mode]).1, &parts);
    }
}

#[test]
fn another_thread_runs_between_two_calls_that_have_no_atomic_instruction() {
    let place = project("prebuilt-calls");
    assert_has(&hunt(&place, &["Take"]).1, &[" bug: ", "take(&first) == 0"]);
}

#[test]
fn rewritten_code_computes_the_same_with_no_cache_a_full_one_or_a_damaged_one() {
    let place = project("prebuilt-cache");
    let native = text(&Command::new(place.join("program")).arg("x").output().unwrap());
    let check = || {
        let (status, report) = hunt(&place, &["x", native.trim()]);
        assert!(status == 0 && report.contains("\npassed: "), "{report}");
    };
    check();
    check();
    let files = Vec::from_iter(
        std::fs::read_dir(place.join("cache/libraries"))
            .unwrap()
            .map(|file| file.unwrap().path()),
    );
    let whole = Vec::from_iter(files.iter().map(|file| std::fs::read(file).unwrap()));
    assert!(whole.iter().any(|bytes| bytes.len() > 200));
    for (file, bytes) in files.iter().zip(&whole) {
        std::fs::write(file, [&[bytes[0] ^ 1], &bytes[1..]].concat()).unwrap();
    }
    check();
    assert!(
        files
            .iter()
            .zip(&whole)
            .all(|(file, bytes)| std::fs::read(file).unwrap() == *bytes)
    );
}

#[test]
fn a_pair_that_only_plain_stores_of_the_library_order_is_counted() {
    let options = ["hunt", "--verbose", "--budget=10m", "--", "./program", "hand-off"];
    let (_, report) = project("prebuilt-counted").run(&options);
    assert_has(&report, &["1 unproven", "(1 that a prebuilt library may order)"]);
}

#[test]
fn a_library_without_unwind_tables_stays_unseen_code() {
    let place = project_with("prebuilt-no-tables", &["-fno-asynchronous-unwind-tables"]);
    let parts = [
        "uninstrumented libraries",
        "uninstrumented code may order them",
        "\nnot fully checked",
    ];
    assert_has(&hunt(&place, &["hand-off"]).1, &parts);
}

#[test]
fn the_functions_of_a_library_that_the_program_opens_are_scheduling_points() {
    let place = project("prebuilt-plug-in");
    let source = r#"
        #include <assert.h>
        #include <dlfcn.h>
        #include <pthread.h>
        static int (*peek)(int *), (*take)(int *), slot;
        static void *work(void *unused) {
            if (peek(&slot) == 0) assert(take(&slot) == 0);
            return unused;
        }
        int main(void) {
            void *library = dlopen("./libsync.so", RTLD_NOW);
            peek = dlsym(library, "peek"), take = dlsym(library, "take");
            pthread_t thread;
            pthread_create(&thread, 0, work, 0);
            work(0);
            pthread_join(thread, 0);
        }"#;
    place.build("program", source);
    assert_has(
        &hunt(&place, &["opened"]).1,
        &[" bug: ", "take(&slot) == 0", "libsync.so"],
    );
}

#[test]
fn one_race_among_many_hand_offs_of_the_library_is_proven_within_the_price() {
    let place = project("prebuilt-groups");
    let flags = ["-O1", "-L.", "-Wl,-rpath,$ORIGIN", "-lsync"];
    place.build_with("cc", "many.c", include_str!("many.c"), &flags);
    for arguments in [&[][..], &["--", "late"]] {
        let (_, report) = place.run(&[&["test", "--verbose", "--no-reuse", "./many"], arguments].concat());
        assert_has(
            &report,
            &[
                "bug (no failure seen): data race on global `unguarded`",
                "\n1 bug",
                "% of the price",
            ],
        );
    }
}

#[test]
fn a_thread_that_yields_between_locks_of_the_library_does_not_seem_to_hang() {
    let place = project("prebuilt-yields");
    let (_, report) = place.run(&["test", "--effort=quick", "./program", "--", "yields"]);
    assert_has(&report, &["1 test: 1 passed"]);
}

#[test]
fn the_few_tries_of_a_quick_test_allow_for_event_loops_and_timed_stress() {
    let place = project("prebuilt-timed");
    let flags = ["-O1", "-w", "-L.", "-Wl,-rpath,$ORIGIN", "-lsync"];
    place.build_with("cc", "timed.c", include_str!("timed.c"), &flags);
    for mode in ["event-loop", "stress"] {
        let (_, report) = place.run(&["test", "--effort=quick", "--budget=10m", "./timed", "--", mode]);
        assert_has(&report, &["bug (no failure seen): data race on global `unguarded`"]);
    }
}

#[test]
fn one_run_predicts_an_inversion_of_the_locks_of_the_library() {
    let place = project("prebuilt-inversions");
    let quick = |mode| {
        place
            .run(&["test", "-v", "--effort=quick", "--budget=10m", "./program", "--", mode])
            .1
    };
    for mode in ["Mutexes", "Beside a POSIX mutex"] {
        assert_has(&quick(mode), &["bug: deadlock", "waits for lock `first`"]);
    }
    assert_has(&quick("mutexes"), &["1 test: 1 passed", "no candidates"]);
}

/// The reports of `deadheat test` on these modes of `distant.c`.
fn distant<const N: usize>(name: &str, effort: &str, modes: [&str; N]) -> [String; N] {
    let place = project(name);
    let flags = ["-O1", "-L.", "-Wl,-rpath,$ORIGIN", "-lsync"];
    place.build_with("cc", "distant.c", include_str!("distant.c"), &flags);
    modes.map(|mode| {
        place
            .run(&[
                "test",
                "--effort",
                effort,
                "--budget=50s",
                "-v",
                "./distant",
                "--",
                mode,
            ])
            .1
    })
}

#[test]
fn a_free_by_the_library_races_with_an_access_of_the_program() {
    let [tail_call, call, locked] = distant("prebuilt-frees", "quick", ["Tail call", "Call", "locked"]);
    assert_has(
        &tail_call,
        &[
            "data race on heap block of 16 bytes",
            "distant.c:22:",
            "thread T1 frees",
        ],
    );
    assert_has(
        &call,
        &[
            "data race on heap block of 16 bytes",
            "distant.c:23:",
            "thread T1 frees",
        ],
    );
    assert_has(&locked, &["1 test: 1 passed"]);
}

#[test]
fn a_reference_count_of_the_library_does_not_hide_a_distant_race() {
    let [report] = distant("prebuilt-references", "quick", ["References"]);
    assert_has(&report, &["bug (no failure seen): data race on global `is_playing`"]);
}

#[test]
fn a_pair_that_only_follows_from_another_race_is_proven() {
    let [report] = distant("prebuilt-follows", "normal", ["Follows"]);
    assert_has(
        &report,
        &[
            "bug (no failure seen): data race on global `value`",
            "bug (no failure seen)  write at distant.c:15:",
        ],
    );
}
