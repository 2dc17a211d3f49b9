//! `verify` tells a real fix from a wrong one.

use super::expect;
use crate::programs::{Place, text};

const HEAD: &str = "#include <assert.h>\n#include <pthread.h>\n\
    #define LOCK(m) pthread_mutex_lock(&m)\n#define UNLOCK(m) pthread_mutex_unlock(&m)\n\
    static pthread_mutex_t a, b;\nstatic volatile int total;\n";
/// Keeps the hunts short, and independent of the machine's load.
const EFFORT: &str = "--runs 4 -j1";

/// Builds a program whose two threads run these statements, one on each line.
fn build(place: &Place, first: &str, second: &str, check: &str) {
    let source = format!(
        "{HEAD}static void *first(void *unused) {{\n{}\nreturn 0;\n}}\n\
         static void *second(void *unused) {{\n{}\nreturn 0;\n}}\n\
         int main(void) {{\npthread_t x, y;\npthread_create(&x, 0, first, 0);\npthread_create(&y, 0, second, 0);\n\
         pthread_join(x, 0);\npthread_join(y, 0);\n{check}\n}}\n",
        first.replace("; ", ";\n"),
        second.replace("; ", ";\n"),
    );
    place.build("subject", &source);
}

fn hunt(place: &Place, kind: &str) -> String {
    let report = expect(place, 1, &format!("hunt {EFFORT} -- ./subject"));
    assert!(report.contains(kind), "{report}");
    report
}

#[track_caller]
fn expect_still_there(place: &Place) {
    let answer = expect(place, 1, &format!("verify F1 {EFFORT}"));
    assert!(answer.contains("F1: still there\n"), "{answer}");
    let replay = answer.split("replay: deadheat ").nth(1).unwrap();
    expect(place, 0, replay);
}

#[track_caller]
fn expect_fixed(place: &Place) -> String {
    let answer = expect(place, 0, &format!("verify F1 {EFFORT}"));
    assert!(
        answer.contains("F1: not reproduced in ") && answer.contains("\npassed: deadheat found no new bug in "),
        "{answer}"
    );
    answer
}

#[test]
fn a_race_is_fixed_only_by_a_common_lock() {
    let place = Place::new("verify-race");
    build(&place, "total = 1;", "total = 2;", "");
    hunt(&place, "data race");
    assert!(expect(&place, 1, "verify F1").contains("Check that this build contains the fix"));
    build(
        &place,
        "LOCK(a); total = 1; UNLOCK(a);",
        "LOCK(b); total = 2; UNLOCK(b);",
        "",
    );
    expect_still_there(&place);
    build(
        &place,
        "LOCK(a); total = 1; UNLOCK(a);",
        "LOCK(a); total = 2; UNLOCK(a);",
        "",
    );
    expect_fixed(&place);
    let next = expect(&place, 0, &format!("hunt {EFFORT} -- ./subject"));
    assert!(next.contains("F1 is fixed"), "{next}");
}

#[test]
fn a_fix_must_not_make_every_run_fail() {
    let place = Place::new("verify-broken");
    let locked = "LOCK(a); total = 1; UNLOCK(a);";
    build(&place, "total = 1;", "total = 2;", "");
    let report = hunt(&place, "data race");
    for failure in ["assert(total == 3);", "return total;"] {
        build(&place, locked, locked, failure);
        let answer = expect(&place, 1, &format!("verify F1 {EFFORT}"));
        assert!(answer.contains("F1: not fixed: the program now fails"), "{answer}");
    }
    build(&place, locked, locked, "");
    let answer = expect_fixed(&place);
    let rate = answer
        .split("before, it showed ")
        .nth(1)
        .unwrap()
        .lines()
        .next()
        .unwrap();
    assert!(report.contains(&format!("reproduced {rate}")), "{report}{answer}");
}

const NEVER_ENDS: &str = "int pause(void); pause();";

#[test]
fn a_fix_must_not_keep_the_program_from_ending() {
    let place = Place::new("verify-endless");
    let locked = "LOCK(a); total = 1; UNLOCK(a);";
    build(&place, "total = 1;", "total = 2;", "");
    hunt(&place, "data race");
    build(&place, locked, locked, NEVER_ENDS);
    let answer = expect(&place, 3, &format!("verify F1 {EFFORT} --timeout 2"));
    assert!(
        answer.contains("F1: unknown: the program ended before the fix"),
        "{answer}"
    );
    build(&place, locked, locked, "");
    expect_fixed(&place);
}

#[test]
fn a_program_that_never_ended_can_be_fixed() {
    let place = Place::new("verify-never-ended");
    let locked = "LOCK(a); total = 1; UNLOCK(a);";
    build(&place, "total = 1;", "total = 2;", NEVER_ENDS);
    expect(&place, 1, &format!("hunt {EFFORT} --timeout 2 -- ./subject"));
    build(&place, locked, locked, NEVER_ENDS);
    let answer = expect(&place, 0, &format!("verify F1 {EFFORT} --timeout 2"));
    assert!(answer.contains("F1: not reproduced in "), "{answer}");
}

#[test]
fn a_wrong_fix_does_not_change_what_the_next_is_compared_with() {
    let place = Place::new("verify-twice");
    let split = "LOCK(a); int seen = total; UNLOCK(a); LOCK(a); total = seen + 1; UNLOCK(a);";
    let (whole, check) = ("LOCK(a); total++; UNLOCK(a);", "assert(total == 2);");
    build(&place, split, split, check);
    hunt(&place, "atomicity violation");
    let hangs = format!("LOCK(b); LOCK(b); {check}");
    for (second, check) in [("", check), ("", check), (whole, &hangs)] {
        build(&place, whole, second, check);
        let answer = expect(&place, 1, &format!("verify F1 {EFFORT}"));
        assert!(answer.contains("F1 was: atomicity violation"), "{answer}");
        assert!(answer.contains("F1: not fixed: the program now fails"), "{answer}");
    }
    build(&place, whole, whole, check);
    expect_fixed(&place);
}

#[test]
fn a_program_that_never_passes_has_no_answer() {
    let place = Place::new("verify-always-failed");
    let locked = "LOCK(a); total = 1; UNLOCK(a);";
    build(&place, "total = 1;", "total = 2;", "return 2;");
    hunt(&place, "data race");
    build(&place, locked, locked, "return 2;");
    expect_answer(&place, 3, "F1: unknown: no run of the program passes (exit status 2)");
    build(&place, locked, locked, "assert(!total);");
    expect_answer(&place, 3, "F1: unknown: no run of the program passes (failed assertion");
}

const LOCKED: &str = "LOCK(a); total = 1; UNLOCK(a);";
const FORWARD: &str = "LOCK(a); LOCK(b); UNLOCK(b); UNLOCK(a);";
const BACKWARD: &str = "LOCK(b); LOCK(a); UNLOCK(a); UNLOCK(b);";

#[track_caller]
fn expect_answer(place: &Place, status: i32, words: &str) {
    let answer = expect(place, status, &format!("verify F1 {EFFORT}"));
    assert!(answer.contains(words), "{answer}");
}

#[test]
fn a_known_deadlock_explains_that_no_run_passes() {
    let place = Place::new("verify-explained");
    let stuck = "LOCK(b); LOCK(b);";
    build(&place, "total = 1;", "total = 2;", stuck);
    let report = hunt(&place, "data race");
    let race = report.lines().find(|line| line.contains(" data race on")).unwrap();
    let verify = format!("verify {} {EFFORT}", race.split(' ').next().unwrap());
    build(&place, LOCKED, LOCKED, stuck);
    assert!(expect(&place, 0, &verify).contains("other finding"));
    build(&place, LOCKED, LOCKED, NEVER_ENDS);
    let answer = expect(&place, 3, &format!("{verify} --timeout 1"));
    assert!(answer.contains("unknown: the program does not end"), "{answer}");
}

#[test]
fn a_fix_must_not_add_a_deadlock_in_another_function() {
    let place = Place::new("verify-adds-deadlock");
    let build = |flag| place.build_with("cc", "subject.c", include_str!("bank.c"), &["-O1", flag]);
    build("-UFIXED");
    expect(&place, 1, "test -j1 ./subject");
    build("-DFIXED");
    expect_answer(&place, 1, "But the new build has a new finding");
}

#[test]
fn what_a_wrong_fix_added_is_new_until_it_is_accepted() {
    let place = Place::new("verify-accepted");
    build(&place, "total = 1;", "total = 2;", "");
    expect(
        &place,
        1,
        &format!("hunt {EFFORT} --format json -o race.json ./subject"),
    );
    build(
        &place,
        &format!("total = 1; {FORWARD}"),
        &format!("total = 2; {BACKWARD}"),
        "",
    );
    place.write("deadheat.toml", "baseline = 'race.json'");
    expect_still_there(&place);
    build(
        &place,
        &format!("{LOCKED} {FORWARD}"),
        &format!("{LOCKED} {BACKWARD}"),
        "",
    );
    expect_answer(&place, 1, "new finding");

    place.write("deadheat.toml", "suppressions = 'rules'");
    place.write("rules", "deadlock:first");
    expect_answer(&place, 0, "not reproduced");
    expect(&place, 1, &format!("verify F1 {EFFORT} --no-config"));
    place.write("rules", "deadlock:first\nrace:total");
    expect_answer(&place, 3, "F1: not verified: the suppression race:total");
    expect(
        &place,
        1,
        &format!("hunt {EFFORT} --no-config --format json -o known.json ./subject"),
    );
    expect(
        &place,
        0,
        &format!("verify F1 {EFFORT} --no-config --baseline known.json"),
    );
}

#[test]
fn a_program_that_leaves_out_the_racing_code_is_not_fixed() {
    let place = Place::new("verify-left-out");
    build(&place, "total = 1;", "total = 2;", "");
    hunt(&place, "data race");
    let source = std::fs::read_to_string(place.join("subject.c")).unwrap();
    for (old, new, reason) in [
        ("pthread_t x, y;", "return 77; pthread_t x, y;", "skips itself"),
        (
            "pthread_t x, y;",
            "if (!total) return 0; pthread_t x, y;",
            "no longer calls",
        ),
        (
            "static void *",
            "__attribute__((no_sanitize(\"thread\"))) static void *",
            "no_sanitize",
        ),
    ] {
        place.build("subject", &source.replace(old, new));
        expect_answer(&place, 3, reason);
    }
}

#[test]
fn a_check_is_remembered_only_for_the_user_who_gave_it() {
    let place = Place::new("verify-check");
    let run = |user: &str, arguments: &[&str]| {
        let mut tool = place.tool(&[&arguments[..1], &["--runs=4", "-j1"], &arguments[1..]].concat());
        let output = tool.env("DEADHEAT_CACHE", place.join(user)).output().unwrap();
        (output.status.code().unwrap(), text(&output))
    };
    let split = "LOCK(a); int old = total; UNLOCK(a); LOCK(a); total = old + 1; UNLOCK(a);";
    let (whole, print) = ("LOCK(a); total++; UNLOCK(a);", "__builtin_printf(\"%d\\n\", total);");
    build(&place, split, split, print);
    assert_eq!(run("own", &["hunt", "--check=grep -q 2", "./subject"]).0, 1);
    build(&place, whole, split, print);
    let (status, answer) = run("other", &["verify", "F1"]);
    assert!(status == 3 && answer.contains("--check 'grep -q 2'"), "{answer}");
    let (status, answer) = run("own", &["verify", "F1"]);
    assert!(status == 1 && answer.contains("F1: still there"), "{answer}");
    build(&place, whole, whole, print);
    assert_eq!(run("own", &["verify", "F1"]).0, 0);
}

#[test]
fn the_other_options_of_the_hunt_are_remembered() {
    let place = Place::new("verify-options");
    let split = "LOCK(a); int old = total; UNLOCK(a); LOCK(a); total = old + 1; UNLOCK(a);";
    let (whole, print) = ("LOCK(a); total++; UNLOCK(a);", "__builtin_printf(\"%d\\n\", total);");
    build(&place, split, split, print);
    place.write("rules", "deadlock:first");
    expect(
        &place,
        1,
        &format!("hunt {EFFORT} --expect-output same --suppressions rules ./subject"),
    );
    build(&place, whole, split, print);
    expect_answer(&place, 1, "F1: still there");
    build(
        &place,
        &format!("{whole} {FORWARD}"),
        &format!("{whole} {BACKWARD}"),
        print,
    );
    expect_answer(&place, 0, "not reproduced");
}

#[test]
fn a_deadlock_is_fixed_only_by_one_lock_order() {
    let place = Place::new("verify-deadlock");
    let (forward, backward) = (
        "LOCK(a); LOCK(b); UNLOCK(b); UNLOCK(a);",
        "LOCK(b); LOCK(a); UNLOCK(a); UNLOCK(b);",
    );
    build(&place, forward, backward, "");
    hunt(&place, "deadlock");
    build(&place, backward, forward, "");
    expect_still_there(&place);
    build(&place, forward, forward, "");
    expect_fixed(&place);
}

#[test]
fn an_atomicity_violation_is_fixed_only_by_one_critical_section() {
    let place = Place::new("verify-atomicity");
    let split = "LOCK(a); int old = total; UNLOCK(a); LOCK(a); total = old + 1; UNLOCK(a);";
    let (whole, check) = ("LOCK(a); total++; UNLOCK(a);", "assert(total == 2);");
    build(&place, split, split, check);
    hunt(&place, "atomicity violation");
    build(&place, whole, split, check);
    expect_still_there(&place);
    build(&place, whole, whole, check);
    expect_fixed(&place);
}

/// Builds the library with a counter of this type.
fn library(place: &Place, kind: &str) -> std::path::PathBuf {
    let source = format!("{kind} total; void bump(void) {{ total++; }}");
    place.build_with("cc", "libbump.c", &source, &["-O1", "-shared", "-fPIC"])
}

/// Builds a program with a race in its library, and finds it.
fn hunt_in_library(place: &Place) {
    let main = "#include <pthread.h>\nvoid bump(void);\nstatic void *work(void *unused) { bump(); return 0; }\n\
        int main(void) { pthread_t t; pthread_create(&t, 0, work, 0); bump(); pthread_join(t, 0); }";
    let library = library(place, "int");
    place.build_with("cc", "subject.c", main, &["-O1", library.to_str().unwrap()]);
    hunt(place, "data race");
}

#[test]
fn a_hunt_reports_nothing_of_an_earlier_build_of_a_library() {
    let place = Place::new("rebuilt-library");
    hunt_in_library(&place);
    library(&place, "\n\nint");
    let moved = expect(&place, 1, &format!("hunt {EFFORT} -- ./subject"));
    assert!(
        moved.contains("libbump.c:3") && !moved.contains("libbump.c:1"),
        "{moved}"
    );
    library(&place, "_Atomic int");
    expect(&place, 0, &format!("hunt {EFFORT} -- ./subject"));
    expect(&place, 0, "report --all");
    expect(&place, 0, &format!("verify {EFFORT} F1"));
}

#[test]
fn a_fix_in_a_library_is_seen_with_an_unchanged_executable() {
    let place = Place::new("verify-library");
    hunt_in_library(&place);
    let uninstrumented = ["-shared", "-fPIC", "libbump.c", "-o", "libbump"];
    let built = std::process::Command::new("cc")
        .args(uninstrumented)
        .current_dir(place.join(""))
        .status();
    assert!(built.unwrap().success());
    for _ in 0..2 {
        expect_answer(&place, 3, "no longer instrumented");
    }
    library(&place, "_Atomic int");
    expect_fixed(&place);
    let next = expect(&place, 0, &format!("hunt {EFFORT} -- ./subject"));
    assert!(next.contains("F1 is fixed"), "{next}");
}

#[test]
fn a_race_is_still_there_if_it_comes_after_the_bound_of_its_own_runs() {
    let source = r#"
#include <pthread.h>
#include <stdatomic.h>
atomic_int ticks;
int total;
static void *work(void *unused) {
    total++;
    return unused;
}
int main(void) {
    pthread_t first, second;
    pthread_create(&first, 0, work, 0);
    pthread_join(first, 0);
    for (int i = 0; i < TICKS; i++)
        ticks++;
    pthread_create(&second, 0, work, 0);
    work(0);
    pthread_join(second, 0);
}
"#;
    let place = Place::new("verify-late");
    place.build("late", &source.replace("TICKS", "1"));
    assert_eq!(place.run(&["hunt", "--runs", "2", "--", "./late"]).0, 1);
    place.build("late", &source.replace("TICKS", "200000"));
    let (status, printed) = place.run(&["verify", "--runs", "2", "F1"]);
    assert!(status == 1 && printed.contains("F1: still there\n"), "{printed}");
}
