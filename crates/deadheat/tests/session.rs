//! The session behind every hunting command: its verdict, its merged statistics, and combined options.

use crate::programs::{Place, text};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::process::Stdio;

/// The argument chooses: `r` has a race, `l` does the same under a lock, anything else starts no thread. `total` is written
/// first, because a page fault between its load and store would make native runs lose the update.
const MODES: &str = r#"
#include <pthread.h>
#include <stdio.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static volatile int total;
static void *racy(void *unused) { int seen = total; total = seen + 1; return unused; }
static void *locked(void *unused) { pthread_mutex_lock(&lock); total++; pthread_mutex_unlock(&lock); return unused; }
static void both(void *(*work)(void *)) {
  pthread_t a, b;
  total = 0; pthread_create(&a, 0, work, 0); pthread_create(&b, 0, work, 0);
  pthread_join(a, 0); pthread_join(b, 0);
}
int main(int argc, char **argv) {
  if (argc > 1 && argv[1][0] == 'r') both(racy);
  else if (argc > 1 && argv[1][0] == 'l') both(locked);
  else if (argc > 1 && argv[1][0] == 'w') for (EXPIRE;;) fopen("/nonexistent", "r");
  else total = 2;
  printf("%d\n", total);
  return 0;
}
"#;

fn place(name: &str) -> Place {
    let place = Place::new(name);
    place.build("modes", &MODES.replace("EXPIRE", ""));
    place
}

/// Runs a command line whose words have no blanks; returns the status, standard output and standard error.
fn run(place: &Place, line: &str) -> (i32, String, String) {
    let words: Vec<&str> = line.split(' ').collect();
    let output = place.tool(&words).output().expect("the tool starts");
    let string = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (
        output.status.code().unwrap_or(-1),
        string(&output.stdout),
        string(&output.stderr),
    )
}

fn report(place: &Place, line: &str) -> (i32, Value) {
    let (status, out, err) = run(place, &line.replacen(' ', " --format json ", 1));
    (
        status,
        serde_json::from_str(&out).unwrap_or_else(|_| panic!("{line}: {out}{err}")),
    )
}

fn last_line(text: &str) -> &str {
    text.lines().last().unwrap_or_default()
}

fn remains(report: &Value, reason: &str) -> Option<Value> {
    let mut all = report["stats"]["remaining"].as_array().expect("a list").iter();
    all.find(|entry| entry["reason"] == reason).cloned()
}

#[test]
fn only_a_hunt_gives_a_verdict() {
    let place = place("verdict");
    for (mode, verdict) in [
        ("single", "passed: deadheat found no bug in 1 schedule."),
        ("locked", "passed: deadheat found no bug in all "),
    ] {
        let (status, out, _) = run(&place, &format!("hunt --require-complete -- ./modes {mode}"));
        assert!(status == 0 && last_line(&out).starts_with(verdict), "{out}");
    }
    let (_, page, _) = run(&place, "hunt --format html -- ./modes single");
    assert!(page.contains(">passed: "), "{page}");
    for line in [
        "detect -- ./modes racy",
        "confirm --runs 2 -- ./modes racy",
        "report --suspected",
    ] {
        let (_, out, _) = run(&place, line);
        assert!(
            out.contains("data race") && !out.contains("passed: ") && !out.contains("failed: "),
            "{line}: {out}"
        );
        let (_, report) = report(&place, line);
        assert_eq!(
            (&report["stats"]["complete"], &report["stats"]["remaining"]),
            (&json!(false), &json!([]))
        );
    }
}

#[test]
fn an_input_that_could_not_be_hunted_makes_the_whole_incomplete() {
    let place = Place::with_clock("incomplete");
    place.build("modes", &MODES.replace("EXPIRE", "advance_clock(HOUR)"));
    place.write("inputs.txt", "single\nwaits\n");
    let options = "--inputs inputs.txt --no-select -j 1 --effort normal --timeout 30m --budget 1000h";
    let (status, merged) = report(&place, &format!("hunt {options} -- ./modes"));
    assert_eq!((status, &merged["stats"]["complete"]), (0, &json!(false)), "{merged}");
    assert_eq!(merged["stats"]["inputs"], json!({ "known": 2, "hunted": 1 }));
    assert_eq!(remains(&merged, "inputs-not-hunted").expect("a reason")["count"], 1);
    let (status, out, _) = run(&place, &format!("hunt --require-complete {options} -- ./modes"));
    let line = last_line(&out);
    assert!(
        status == 3 && line.starts_with("not fully checked: deadheat found no bug in 1 schedule"),
        "{out}"
    );
    assert!(
        line.contains("of 1 input out of 2. To go on, ") && out.contains("\nnot checked: 1 input; "),
        "{out}"
    );
}

#[test]
fn a_finding_outranks_an_incomplete_hunt() {
    let place = place("outranks");
    place.write("inputs.txt", "racy\nlocked\nsingle\n");
    let (status, merged) = report(
        &place,
        "hunt --require-complete --fail-fast --inputs inputs.txt --no-select -- ./modes",
    );
    assert!(status == 1 && remains(&merged, "fail-fast").is_some(), "{merged}");
    assert_eq!(remains(&merged, "inputs-not-hunted").expect("a reason")["count"], 2);
}

#[test]
fn a_table_has_a_verdict_for_each_program() {
    let place = place("table");
    place.write("programs.txt", "./modes single\n./modes locked\n");
    let (status, table) = report(&place, "table --plain 1 --require-complete programs.txt");
    assert_eq!((status, &table["rows"][1]["complete"]), (0, &json!(true)), "{table}");
    place.write("programs.txt", "./modes single\n./modes racy\n");
    let (status, out, _) = run(&place, "table --plain 1 --fail-fast programs.txt");
    assert!(
        status == 1 && last_line(&out).starts_with("the search has ended by itself in 1 of 2 programs"),
        "{out}"
    );
}

#[test]
fn the_first_proof_is_printed_once_on_standard_error() {
    let place = place("first-proof");
    let proofs = |options: &str| {
        let (status, out, err) = run(&place, &format!("hunt --runs 2 {options} -- ./modes racy"));
        assert!(status == 1 && !out.contains("first finding after"), "{out}{err}");
        err.lines()
            .filter(|line| line.contains("first finding after") && line.contains("data race at modes.c:6"))
            .count()
    };
    assert_eq!(proofs("--store a"), 1);
    assert_eq!(proofs("--store b --format json --output report.json"), 1);
    assert_eq!(proofs("--store c --quiet"), 0);
    assert_eq!(proofs("--store d --format json"), 0);
}

#[test]
fn an_interrupt_leaves_the_other_inputs_out_and_says_so() {
    let place = place("interrupt");
    place.write("inputs.txt", "racy\nwaits\nwaits again\n");
    let mut tool = place.tool(&[
        "hunt",
        "--runs",
        "2",
        "--inputs",
        "inputs.txt",
        "--no-select",
        "--",
        "./modes",
    ]);
    let mut child = tool
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the tool starts");
    let mut errors = BufReader::new(child.stderr.take().expect("a pipe")).lines();
    assert!(errors.any(|line| line.is_ok_and(|line| line.contains("first finding after"))));
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).expect("a signal");
    let out = text(&child.wait_with_output().expect("the tool ends"));
    assert!(last_line(&out).starts_with("failed: "), "{out}");
    assert!(
        out.contains("not checked: 2 inputs;") && out.contains("search, which was interrupted"),
        "{out}"
    );
}

#[test]
fn an_exploration_reports_all_statistics_and_uses_the_oracle() {
    let place = place("explore");
    let (status, merged) = report(
        &place,
        "hunt --explore --most-inputs 1 --runs 20 --expect-output same -- ./modes racy",
    );
    assert_eq!(
        (status, &merged["findings"][0]["harm"]["kind"]),
        (1, &json!("check")),
        "{merged}"
    );
    for key in [
        "causes",
        "plain_seconds",
        "detecting_seconds",
        "confirming_seconds",
        "proving_seconds",
        "first_failure",
    ] {
        assert!(merged["stats"][key].as_f64() > Some(0.0), "{key}: {merged}");
    }
    let (status, cut) = report(
        &place,
        "hunt --explore --most-inputs 1 --require-complete -- ./modes single",
    );
    assert!(status == 3 && remains(&cut, "unexplored-branches").is_some(), "{cut}");
    assert_eq!(cut["stats"]["inputs"]["hunted"], 1);
    let (status, _, err) = run(&place, "hunt --explore --budget 1ms -- ./modes waits");
    assert!(status == 3 && err.contains("the budget was used up"), "{err}");
}

#[test]
fn oracles_and_static_warnings_work_with_a_list_of_inputs() {
    let place = place("list");
    place.write("inputs.txt", "racy\n");
    place.write("check.sh", "grep -qx 2\n");
    for (n, oracle) in ["--expect-output=same", "--check=sh\tcheck.sh"].into_iter().enumerate() {
        let (_, merged) = report(
            &place,
            &format!("hunt --runs 20 --store s{n} --inputs inputs.txt {oracle} -- ./modes"),
        );
        assert_eq!(merged["findings"][0]["harm"]["kind"], "check", "{merged}");
    }
    place.write("inputs.txt", "single\n");
    let (_, merged) = report(&place, "hunt --runs 2 --scan --inputs inputs.txt -- ./modes");
    assert!(merged["notices"].to_string().contains("static analysis: "), "{merged}");
    assert_eq!(merged["findings"][0]["verdict"], "suspected", "{merged}");
}

#[test]
fn options_that_cannot_work_together_are_refused_by_name() {
    let place = Place::new("refused");
    let mut refused = vec![
        ("hunt --explore --inputs x".to_owned(), ["--explore", "--inputs"]),
        (
            "hunt --inputs x --no-select --leave-out".into(),
            ["--no-select", "--leave-out"],
        ),
        (
            "detect --inputs x --no-select --pairs-only".into(),
            ["--no-select", "--pairs-only"],
        ),
        ("hunt --input i1 --stdin x".into(), ["--input", "--stdin"]),
        ("table --stdin x".into(), ["--stdin", "table"]),
        ("cargo test --input i1".into(), ["--input", "deadheat test"]),
    ];
    let search = "--search=depth-first --prune=off --max-inputs=3 --no-mutation --fixed=time --max-flips=40 --restart \
                  --coverage --lcov=x --export=x --max-growth=1";
    for option in search.split(' ') {
        let name = option.split('=').next().unwrap_or(option);
        refused.push((format!("hunt {option}"), [name, "--explore"]));
    }
    for (line, names) in refused {
        let (status, _, err) = run(&place, &format!("{line} -- ./absent"));
        assert!(
            status == 2 && names.iter().all(|name| err.contains(name)),
            "{line}: {err}"
        );
    }
}

#[test]
fn an_option_without_effect_gets_a_notice() {
    let place = place("unused");
    for (line, notice) in [
        ("hunt --runs 2 --budget 5s", "--budget has no effect with --runs"),
        ("detect --fail-fast", "--fail-fast has no effect with `deadheat detect`"),
        (
            "confirm --walks 3",
            "--random-schedules has no effect with `deadheat confirm`",
        ),
    ] {
        let (_, report) = report(&place, &format!("{line} -- ./modes single"));
        assert!(
            report["notices"]
                .as_array()
                .is_some_and(|all| all.contains(&json!(notice))),
            "{report}"
        );
    }
}

#[test]
fn a_second_hunt_does_not_suspect_a_proven_deadlock() {
    let source = "#include <mutex>
#include <thread>
std::mutex x, y;
int main() {
  std::thread a([] { std::lock_guard<std::mutex> g(x); std::lock_guard<std::mutex> h(y); });
  std::thread b([] { std::lock_guard<std::mutex> g(y); std::lock_guard<std::mutex> h(x); });
  a.join(); b.join();
}";
    let place = Place::new("deadlock-again");
    place.build_with("c++", "cycle.cpp", source, &["-O0"]);
    for effort in ["quick", "normal"] {
        let (status, report, _) = run(&place, &format!("hunt --suspected --effort {effort} -- ./cycle"));
        assert!(status == 1 && !report.contains("unproven: deadlock"), "{report}");
    }
}
