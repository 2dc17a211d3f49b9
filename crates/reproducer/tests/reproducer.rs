//! Writes reproducers for the structures in `fixtures/generated.rs`, and runs them. Their results do not depend on timing.

use deadheat_report::scenario::{Outcome, Scenario};
use deadheat_reproducer::{
    Error, ReproducerResults, ReproducerRunOutcome, build_and_run_reproducer, generate_reproducer,
};
use serde_json::json;
use std::fs;
use std::process::Command;

const SOURCE: &str = include_str!("fixtures/generated.rs");
const WRONG: Option<&str> = Some("not-linearizable");
const BLOCKED: Option<&str> = Some("blocked");

/// Each part lists `call -> result`, separated by semicolons. The result `...` is a pending call, and none is `()`.
fn scenario(constructor: &str, parts: &[&str], violation: Option<&str>) -> Scenario {
    let calls = parts.iter().enumerate().flat_map(|(part, calls)| {
        calls.split_terminator("; ").map(move |call| {
            let (call, outcome) = match call.split_once(" -> ").unwrap_or((call, "()")) {
                (call, "...") => (call, Outcome::Pending),
                (call, result) => (call, Outcome::Returned(result.into())),
            };
            json!({ "part": part, "call": call, "outcome": outcome })
        })
    });
    serde_json::from_value(json!({
        "text": format!("{constructor}{}", parts.join(" | ")), "calls": Vec::from_iter(calls), "threads": parts.len() - 2,
        "violation": violation, "blamed": [], "allowed": [], "order": [], "exemptions": [],
    }))
    .unwrap()
}

fn reproducer(test: &str, scenario: &Scenario) -> String {
    let function = SOURCE.lines().position(|line| line == format!("fn {test}() {{"));
    let text = generate_reproducer(SOURCE, function.unwrap() as u32 + 2, scenario).unwrap();
    assert!(!text.contains("deadheat") && !text.contains("unsafe"), "{text}");
    text
}

/// Compiles a reproducer that makes three rounds at most, and asserts that it prints `expected`.
#[track_caller]
fn assert_prints(text: &str, expected: &str) {
    let directory = tempfile::tempdir().unwrap();
    let (source, program) = (directory.path().join("test.rs"), directory.path().join("test"));
    let text = text.replace("MAX_ROUNDS: u64 = 10_000_000", "MAX_ROUNDS: u64 = 3");
    fs::write(&source, text.replace("from_secs(10)", "from_secs(1000)")).unwrap();
    let mut rustc = Command::new("rustc");
    rustc.args(["--test", "--edition=2021", "-Dwarnings", "-o"]);
    let built = rustc.args([&program, &source]).output().unwrap();
    assert!(
        built.status.success(),
        "{text}{}",
        String::from_utf8_lossy(&built.stderr)
    );
    let output = Command::new(program).arg("--nocapture").output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(printed.contains(expected), "{text}{printed}");
    assert_eq!(output.status.success(), expected == PASSES);
}

const PASSES: &str = "No failure in 3 rounds.";
const RESULTS: &str = "failed: no serial order";

#[test]
fn only_the_wrong_results_in_their_order_fail() {
    let mut twice = scenario("", &["put(1)", "take() -> 2", "take() -> 2", ""], WRONG);
    twice.order = vec![(0, 1)];
    let text = reproducer("slot", &twice);
    assert!(text.contains("fn doubled"));
    for unused in ["never_called", "BTreeMap", "Payload", "block_on", "mpsc"] {
        assert!(!text.contains(unused), "{unused}");
    }
    assert_prints(&text, RESULTS);
    twice.order = vec![(1, 0)];
    assert_prints(&reproducer("slot", &twice), PASSES);
    let other = scenario("", &["", "free(1, 0)", "take() -> 2", ""], WRONG);
    assert_prints(&reproducer("slot", &other), PASSES);
}

#[test]
fn futures_run_in_four_threads_with_a_further_constructor() {
    let nested = "ready.start(1); ready.start(2); ready.poll() -> 9; ready.await() -> (not made); ready.await() -> 8";
    let dropped = "never.start(); never.poll() -> Pending; never.drop()";
    let parts = ["", nested, dropped, "take() -> 7", "take() -> 7", "take() -> 7"];
    assert_prints(&reproducer("slot", &scenario("full: ", &parts, WRONG)), RESULTS);
}

#[test]
fn handles_are_cloned_and_moved_so_that_none_keeps_a_channel_open() {
    let parts = [
        "tx.send(1) -> true; rx.iter(); rx.iter(); rx.iter.next() -> Some(1); rx.iter.drop(); rx.iter.drop()",
        "tx.clone(); tx.drop()",
        "copy.drop(); tx.drop()",
        "rx.recv() -> Err(RecvError)",
        "rx.count() -> 0",
    ];
    assert_prints(&reproducer("channel", &scenario("", &parts, WRONG)), RESULTS);
    let untyped = scenario("", &["", "tx.drop()", "rx.recv() -> Err(RecvError)", ""], WRONG);
    assert_prints(&reproducer("channel", &untyped), RESULTS);
}

#[test]
fn a_call_acts_on_the_newest_guard_even_if_that_is_missing() {
    let calls = "lock(1) -> Some; lock(3) -> None; lock.get() -> (not made); lock.drop() -> (not made); \
                 lock(2) -> Some; lock.into() -> 3; lock.get() -> 2; lock.drop(); lock(1) -> Some; lock.drop()";
    assert_prints(
        &reproducer("locks", &scenario("", &["", calls, "", ""], WRONG)),
        RESULTS,
    );
}

#[test]
fn the_guard_of_a_future_is_kept_until_it_is_released() {
    let calls = "first.start(); first.get() -> (not made); first.poll() -> Some; first.await() -> (not made); \
                 first.start(); first.await() -> None; first.drop(); first.get() -> 1; first.into() -> 1; \
                 first.start(); first.await() -> Some; first.drop()";
    let text = reproducer("locks", &scenario("", &["", calls, "", ""], WRONG));
    assert_prints(&text, RESULTS);
}

#[test]
fn leaks_and_panics_fail() {
    let leak = |call| reproducer("slot", &scenario("", &["", call, "take() -> 0", ""], Some("leak")));
    assert_prints(&leak("lose(1)"), "a payload is never dropped");
    assert_prints(&leak("free(1, 1)"), PASSES);
    let text = reproducer(
        "slot",
        &scenario("", &["", "panic()", "never.start(); never.await()", ""], None),
    );
    assert!(text.contains("Miri"));
    assert_prints(&text, "a thread panicked");
}

#[test]
fn a_blocked_round_counts_only_with_the_outcomes_of_the_finding() {
    let blocked = |other| scenario("", &["", "never.start(); never.await() -> ...", other, ""], BLOCKED);
    assert_prints(&reproducer("slot", &blocked("take() -> 0")), "a call stays blocked");
    assert_prints(&reproducer("slot", &blocked("take() -> 1")), PASSES);
}

#[test]
fn a_restarted_call_must_return() {
    let restarted = |calls, index| {
        let mut scenario = scenario("", &["", calls, "", ""], BLOCKED);
        scenario.restarted = Some(index);
        reproducer("gate", &scenario)
    };
    assert_prints(&restarted("wait() -> ...", 0), "started afresh");
    assert_prints(&restarted("never.start(); never.await() -> ...", 1), PASSES);
}

#[test]
fn a_chain_that_cannot_be_followed_is_an_error() {
    let finding = scenario("", &["", "a(1)", "", ""], None);
    for (code, expected) in [
        ("list(Test::new(f)).run()", "does not end in `.run()`"),
        ("Test::new(f).more().run()", "`more` is not a known method"),
        (r#"Test::pair(f).first("tx", list).run()"#, "Write them as one chain"),
        (
            r#"Test::pair(f).first("tx", |tx| list!(tx)).run()"#,
            "Write them as one chain",
        ),
        ("wrap!(Test::new(f).run())", "outside a macro"),
        (r#"Test::new(f).op_with("a", |s, x| s.a(x)).run()"#, "no written type"),
        (
            r#"Test::new(f).op_with("a", |s, x: Key| s.a(x)).run()"#,
            "not a built-in argument",
        ),
        (
            r#"let n = 1; Test::new(move || f(n)).op_with("a", |s, x: u8| x).run()"#,
            "`n` of the enclosing",
        ),
        (
            r#"Test::new(crate::f).op_with("a", |s, x: u8| x).run()"#,
            "begins with `crate`",
        ),
        (
            r#"Test::new(f).op("a", |s| s.a()).run()"#,
            "does not match its operation",
        ),
        (r#"Test::new(f).op("b", |s| s.b()).run()"#, "no operation `a`"),
        ("let", "cannot be parsed"),
    ] {
        let error = generate_reproducer(&format!("fn test() {{ {code}; }}"), 1, &finding).unwrap_err();
        assert!(error.to_string().contains(expected), "{code}: {error}");
    }
}

#[test]
fn results_that_a_serial_run_has_are_refused() {
    let mut finding = scenario("", &["", "a() -> 1", "", ""], WRONG);
    finding.allowed = vec![vec![Outcome::Returned("2".into())]];
    let source = |rule| format!(r#"fn test() {{ Test::new(f).op("a", |s| s.a()){rule}.run(); }}"#);
    assert!(generate_reproducer(&source(""), 1, &finding).is_ok());
    let ignored = generate_reproducer(&source(".ignore_results()"), 1, &finding);
    assert!(matches!(ignored, Err(Error::Indistinct(_))));
}

#[test]
fn a_trial_has_the_dependencies_of_the_package_and_leaves_its_tree_alone() {
    let directory = tempfile::tempdir().unwrap();
    let package = |name: &str, rest: &str, code: &str| {
        let root = directory.path().join(name);
        fs::create_dir_all(root.join("src")).unwrap();
        let manifest = format!("[package]\nname = '{name}'\nversion = '0.1.0'\nedition = '2021'\n{rest}");
        fs::write(root.join("Cargo.toml"), manifest).unwrap();
        fs::write(root.join("src/lib.rs"), code).unwrap();
        root
    };
    package(
        "numbers",
        "[features]\none = []",
        "#[cfg(feature = \"one\")] pub const ONE: u8 = 1;",
    );
    let renamed = "[dev-dependencies]\nrenamed = { package = 'numbers', path = '../numbers', features = ['one'] }";
    let app = package("app", renamed, "pub fn new() -> u8 { 1 }");
    let source = r#"fn test() { Test::new(app::new).op("add", |n| n + renamed::ONE).run(); }"#;
    let text = generate_reproducer(source, 1, &scenario("", &["", "add() -> 2", "add() -> 2", ""], WRONG)).unwrap();
    let trial = build_and_run_reproducer(&app.join("Cargo.toml"), &text, true).unwrap();
    assert_eq!(trial.failure_count(), 5);
    assert!(fs::read_dir(&app).unwrap().all(|entry| {
        let name = entry.unwrap().file_name();
        name == "Cargo.toml" || name == "src" || name == "target"
    }));
    let broken = build_and_run_reproducer(&app.join("Cargo.toml"), &text.replace("ONE", "TWO"), true);
    assert!(matches!(broken, Err(Error::Compile(message)) if message.contains("TWO")));
}

#[test]
fn a_trial_is_reported_in_sentences() {
    let runs = vec![
        ReproducerRunOutcome::Failed(3),
        ReproducerRunOutcome::Failed(80),
        ReproducerRunOutcome::Crashed,
        ReproducerRunOutcome::Passed(900),
        ReproducerRunOutcome::Stopped,
    ];
    assert_eq!(
        ReproducerResults { runs }.to_string(),
        "The reproducer failed in 3 of 5 native runs, after 3 to 80 rounds. The process crashed in 1 run. \
         It passed 1 run with 900 rounds in all. The time limit stopped 1 run."
    );
}
