//! gdb stops in the user's frame at the decisive step of each kind of finding, and moves through its trace.

use super::{debug, gdb, line};
use crate::programs::Place;

const SOURCE: &str = include_str!("kinds.c");
const PROMPT: &str = "(gdb) ";
/// Prints the line of the selected frame.
const WHERE: &str = "python print('line', gdb.selected_frame().find_sal().line)";

/// A hunt that has found one of the bugs in `kinds.c`.
struct Hunt(Place);

impl Hunt {
    /// None if gdb is not installed.
    fn finds(bug: &str, title: &str) -> Option<Hunt> {
        let place = gdb().then(|| Place::new(&format!("gdb-stops-{bug}")))?;
        place.build_with("cc", "kinds.c", SOURCE, &["-O1", &format!("-DBUG={bug}")]);
        let (status, report) = place.run(&[
            "hunt",
            "-j1",
            "--effort=normal",
            "--budget=10m",
            "--store=s",
            "--",
            "./kinds",
        ]);
        assert!(status == 1 && report.contains(title), "{report}");
        Some(Hunt(place))
    }

    /// What gdb prints for each command. None of it may name the runtime.
    fn answers<const N: usize>(&self, commands: [&str; N]) -> [String; N] {
        let output = debug(&self.0, "s", &format!("{}\nquit\n", commands.join("\n")));
        for runtime in ["deadheat_rt", "dh_site", "futex", "?? ()", "Traceback"] {
            assert!(!output.contains(runtime), "{output}");
        }
        let mut answers = output.split(PROMPT).skip(1);
        commands.map(|_| answers.next().unwrap_or_else(|| panic!("{output}")).to_owned())
    }

    fn assert_stops_at(&self, marks: &[&str]) {
        let [selected, threads, backtrace] = self.answers([WHERE, "info threads", "backtrace"]);
        assert!(marks.iter().any(|mark| selected == at(mark)), "{selected}{threads}");
        for mark in marks {
            assert!(
                threads.contains(&format!("kinds.c:{} in", line(SOURCE, mark))),
                "{threads}"
            );
        }
        let innermost = backtrace.split(" at ").nth(1).unwrap_or_default();
        assert!(innermost.starts_with("kinds.c:"), "{backtrace}");
    }
}

fn at(mark: &str) -> String {
    format!("line {}\n", line(SOURCE, mark))
}

fn assert_stops(bug: &str, title: &str, marks: &[&str]) {
    if let Some(hunt) = Hunt::finds(bug, title) {
        hunt.assert_stops_at(marks);
    }
}

#[test]
fn next_goes_from_a_racing_access_to_the_following_line() {
    let Some(hunt) = Hunt::finds("race", "data race") else {
        return;
    };
    hunt.assert_stops_at(&["// RACE", "// PEEK"]);
    let main = "python min(gdb.selected_inferior().threads(), key=lambda t: t.num).switch()";
    let [_, _, before, _, after, past_end] = hunt.answers([main, "thread 2", WHERE, "next", WHERE, "next 3"]);
    assert!(past_end.contains("T1 has left your code"), "{past_end}");
    assert_eq!([before, after], [at("// RACE"), at("// AFTER RACE")]);
}

#[test]
fn an_atomicity_violation_stops_in_its_gap_and_steps_go_both_ways() {
    let Some(hunt) = Hunt::finds("atomicity", "atomicity violation") else {
        return;
    };
    let [
        gap,
        balance,
        _,
        after_gap,
        _,
        first,
        old_balance,
        _,
        second,
        _,
        back,
        _,
        again,
        end,
    ] = hunt.answers([
        WHERE,
        "output balance",
        "next",
        WHERE,
        "deadheat step 1",
        WHERE,
        "output balance",
        "deadheat forward",
        WHERE,
        "deadheat back",
        WHERE,
        "deadheat finding",
        WHERE,
        "deadheat end",
    ]);
    assert_eq!([gap, after_gap, again], ["// GAP", "// AFTER GAP", "// GAP"].map(at));
    assert_eq!(
        [first, second, back],
        ["// FIRST LOCK", "// FIRST UNLOCK", "// FIRST LOCK"].map(at)
    );
    assert_eq!([old_balance, balance], ["0", "1"]);
    assert!(end.contains("about to exit with status 1"), "{end}");
}

#[test]
fn an_order_violation_stops_at_the_step_that_comes_too_early() {
    assert_stops("order", "order violation", &["// TOO EARLY"]);
}

#[test]
fn a_deadlock_stops_in_a_thread_of_its_cycle() {
    let Some(hunt) = Hunt::finds("deadlock", "deadlock") else {
        return;
    };
    hunt.assert_stops_at(&["// FORWARD", "// BACKWARD"]);
    let [next, threads] = hunt.answers(["next", "info threads"]);
    assert!(next.is_empty() && threads.contains("in forward"), "{next}{threads}");
}

#[test]
fn a_hang_stops_in_the_thread_that_is_never_woken() {
    assert_stops("hang", "hang", &["// SLEEPS"]);
}

#[test]
fn a_use_after_free_stops_at_the_use() {
    assert_stops("use_after_free", "use after free", &["// FREED"]);
}

#[test]
fn a_stale_read_stops_at_the_load() {
    assert_stops("stale_read", "old value", &["// STALE"]);
}
