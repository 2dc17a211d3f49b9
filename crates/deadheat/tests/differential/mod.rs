//! `--effort quick` fails every generated program whose race ThreadSanitizer reports, and no correct one.
//!
//! `PROGRAMS` sets their number, and `PROPTEST_RNG_SEED` chooses others.

mod generator;

use crate::programs::{Place, text};
use generator::{Dialect, Program};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use std::process::Command;

/// An executable has at least this many programs, since it takes longer to build than they do to check.
const PER_EXECUTABLE: usize = 6;
/// How often ThreadSanitizer tries a racy program that has passed.
const SANITIZED_RUNS: usize = 5;

fn dialects() -> impl Iterator<Item = Dialect> {
    let with_libcxx = [(17, false), (20, true), (14, false), (23, true)];
    let all = with_libcxx
        .into_iter()
        .chain(with_libcxx.map(|(standard, has_libcxx)| (standard, !has_libcxx)));
    std::iter::once(Dialect::C).chain(all.map(|(standard, has_libcxx)| Dialect::Cxx { standard, has_libcxx }))
}

/// deadheat's compiler, the source file and the options.
fn compilation(dialect: Dialect) -> (&'static str, &'static str, Vec<String>) {
    let mut flags = vec!["-O1".into(), "-w".into()];
    let Dialect::Cxx { standard, has_libcxx } = dialect else {
        return ("cc", "programs.c", flags);
    };
    flags.push(format!("-std=c++{standard}"));
    flags.extend(has_libcxx.then(|| "-stdlib=libc++".into()));
    ("c++", "programs.cpp", flags)
}

fn is_reported_by_thread_sanitizer(place: &Place, dialect: Dialect, number: usize) -> bool {
    let ((_, file, flags), sanitized) = (compilation(dialect), place.join("sanitized"));
    if !sanitized.exists() {
        let mut clang = Command::new(if matches!(dialect, Dialect::C) {
            "clang-22"
        } else {
            "clang++-22"
        });
        let built = clang
            .args(flags)
            .arg("-fsanitize=thread")
            .arg(place.join(file))
            .arg("-o")
            .arg(&sanitized)
            .output()
            .unwrap();
        assert!(built.status.success(), "{}", text(&built));
    }
    // ThreadSanitizer hangs after a `call_once` has thrown.
    let run = |_| {
        text(
            &Command::new("timeout")
                .arg("1")
                .arg(&sanitized)
                .arg(number.to_string())
                .output()
                .unwrap(),
        )
    };
    (0..SANITIZED_RUNS)
        .map(run)
        .any(|output| output.contains("WARNING: ThreadSanitizer"))
}

#[test]
fn quick_fails_the_races_that_thread_sanitizer_reports_and_no_correct_program() {
    let total: usize = std::env::var("PROGRAMS").map_or(20, |count| count.parse().unwrap());
    let dialects = Vec::from_iter(dialects().take((total / PER_EXECUTABLE).max(1)));
    let (mut runner, mut wrong, mut racy, mut missed_by_both) = (TestRunner::default(), Vec::new(), 0, 0);
    for (index, dialect) in dialects.iter().copied().enumerate() {
        let count = (total + index) / dialects.len();
        let programs = prop::collection::vec(Program::any(dialect), count)
            .new_tree(&mut runner)
            .unwrap()
            .current();
        let (place, (compiler, file, flags)) = (Place::new("differential"), compilation(dialect));
        let flags = Vec::from_iter(flags.iter().map(String::as_str));
        place.build_with(compiler, file, &generator::executable(&programs), &flags);
        for (number, program) in programs.iter().enumerate() {
            let (status, output) = place.run(&[
                "hunt",
                "--quiet",
                "--effort",
                "quick",
                "--",
                "./programs",
                &number.to_string(),
            ]);
            racy += usize::from(program.is_racy());
            if program.is_racy() && status == 0 && !is_reported_by_thread_sanitizer(&place, dialect, number) {
                missed_by_both += 1;
            } else if status != i32::from(program.is_racy()) {
                wrong.push(format!(
                    "=== {dialect:?}, status {status}\n{}{output}",
                    program.source(number)
                ));
            }
        }
    }
    println!("{total} programs, {racy} racy, of which {missed_by_both} pass under both tools");
    assert!(wrong.is_empty(), "{} wrong results:\n{}", wrong.len(), wrong.join("\n"));
    assert!(0 < racy && racy < total);
}

fn assert_race(place: &Place, variable: &str, label: &str) {
    let (status, output) = place.run(&["hunt", "--quiet", "--effort", "quick", "--", "./program"]);
    let title = format!("F1 {label}: data race on global `{variable}`");
    assert!(status == 1 && output.contains(&title), "{output}");
}

#[test]
fn quick_proves_a_race_that_the_default_schedule_orders() {
    for (source, variable) in [
        (include_str!("late_write.c"), "limit"),
        (include_str!("pool_tasks.c"), "total"),
        (include_str!("lazy_table.c"), "table"),
        (include_str!("woken_reader.c"), "stamp"),
        (include_str!("busy_lock.c"), "dropped"),
    ] {
        let place = Place::new("differential-ordered");
        place.build("program", source);
        assert_race(&place, variable, "bug (no failure seen)");
    }
}

#[test]
fn a_race_in_a_program_that_seeds_from_its_id_is_proven_and_replays() {
    let place = Place::new("differential-id");
    place.build("program", include_str!("seeded_by_id.c"));
    assert_race(&place, "total", "bug (no failure seen)");
    let (status, output) = place.run(&["replay", "F1"]);
    assert!(status == 0 && output.contains("repeated exactly"), "{output}");
}

#[test]
fn a_race_whose_runs_cannot_repeat_fails_as_observed() {
    let place = Place::new("differential-observed");
    // A program that looks at its id in `/proc` gets the real one.
    let real_id = r#"char name[16] = ""; readlink("/proc/self", name, 15); unsigned seed = atoi(name);"#;
    place.build(
        "program",
        &include_str!("seeded_by_id.c").replace("unsigned seed = getpid();", real_id),
    );
    assert_race(&place, "total", "unproven");
}

#[test]
fn a_program_that_passes_its_id_on_gets_the_real_one() {
    let uses = [
        r#"char path[32]; sprintf(path, "/proc/%d/task/%d", id, gettid()); return access(path, F_OK);"#,
        r#"char command[32]; sprintf(command, "kill -0 %d", id); return system(command);"#,
        "return id >= 1 << 22;",
    ];
    for body in uses {
        let place = Place::new("differential-real-id");
        let headers = "#define _GNU_SOURCE\n#include <stdio.h>\n#include <stdlib.h>\n#include <unistd.h>";
        place.build(
            "program",
            &format!("{headers}\nint main(void) {{ int id = getpid(); {body} }}"),
        );
        let (status, output) = place.run(&["test", "--quiet", "--require-complete", "./program"]);
        assert_eq!(status, 0, "{body}: {output}");
    }
}
