//! The clock may stop a hunt, and never steers it.

use super::report;
use crate::programs::Place;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::thread;

/// Cases with each kind of finding, and correct ones.
const CASES: [&str; 10] = [
    "c/mutex/timedlock.c",
    "c/oracle/assertion.c",
    "c/order/ordinary_status.c",
    "c/free/twice.c",
    "c/timing/sleep_then_assume_done.c",
    "c/once/passed_by.c",
    "c/harm/deadlock.c",
    "c/fence/release_acquire.c",
    "c/harm/beside_other_path.c",
    "c/timing/stale_read_after_assumption.c",
];

fn without_times(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|key, _| !key.ends_with("seconds"));
            fields.values_mut().for_each(without_times);
        }
        Value::Array(items) => items.iter_mut().for_each(without_times),
        _ => {}
    }
}

fn hunt(place: &Place, program: &str, options: &[&str]) -> Option<Value> {
    let mut report = report(
        place,
        &[
            &["hunt", "--store", "store", "--effort", "normal"],
            options,
            &["--", program],
        ]
        .concat(),
    )?;
    without_times(&mut report);
    Some(report)
}

fn from_scratch(place: &Place, program: &str, jobs: &str) -> Value {
    let report = hunt(place, program, &["--budget", "10m", "-j", jobs]).unwrap();
    std::fs::remove_dir_all(place.join("store")).unwrap();
    report
}

fn findings(report: &Value) -> BTreeSet<String> {
    let all = report["findings"].as_array().unwrap().iter();
    all.map(|finding| format!("{} {}", finding["fingerprint"], finding["verdict"]))
        .collect()
}

/// Hunts each program alone, then all at once so that each is under load, then with stops. Returns the schedules that the
/// hunts after the stopped ones reused.
fn check(programs: &[(Place, String)]) -> u64 {
    let alone = Vec::from_iter(
        programs
            .iter()
            .map(|(place, program)| from_scratch(place, program, "1")),
    );
    thread::scope(|scope| {
        for ((place, program), whole) in programs.iter().zip(&alone) {
            assert_eq!(whole["stats"]["complete"], true, "{program}: {}", whole["stats"]);
            scope.spawn(move || assert_eq!(&from_scratch(place, program, "4"), whole, "{program} under load"));
        }
    });
    let stopped = |((place, program), whole): (&(Place, String), &Value)| check_stops(place, program, whole);
    programs.iter().zip(&alone).map(stopped).sum()
}

fn check_stops(place: &Place, program: &str, whole: &Value) -> u64 {
    let mut reused = 0;
    // At any speed, some of these budgets end within the search.
    for budget in (0..).map(|round| format!("{}ms", 2 << round)) {
        let Some(report) = hunt(place, program, &["--budget", &budget, "-j", "1"]) else {
            continue;
        };
        reused += report["stats"]["search"]["schedules_reused"].as_u64().unwrap();
        // The budget may also end after the search, before a failure is traced to its statements.
        let is_cut = report["notices"]
            .to_string()
            .contains("time ran out during minimisation");
        if report["stats"]["complete"] == true && !is_cut {
            assert_eq!(findings(&report), findings(whole), "{program} after stops");
            break;
        }
    }
    reused
}

#[test]
fn a_hunt_is_the_same_under_any_load_and_after_a_stop() {
    let mut programs = Vec::new();
    for (number, case) in CASES.iter().enumerate() {
        let place = Place::new(&format!("search-repeats-{number}"));
        let source =
            std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../cases").join(case)).unwrap();
        let program = place.build(&case.replace(['/', '.'], "_"), &source);
        programs.push((place, program.to_str().unwrap().to_owned()));
    }
    assert!(check(&programs) > 0);
}

#[test]
#[ignore = "downloads and builds tokio"]
fn so_is_the_hunt_of_a_tokio_test() {
    let place = Place::new("search-repeats-tokio");
    let subject = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../benches/verdict/tokio");
    std::fs::create_dir_all(place.join("src")).unwrap();
    for file in ["Cargo.toml", "Cargo.lock", "src/lib.rs"] {
        std::fs::copy(subject.join(file), place.join(file)).unwrap();
    }
    let mut cargo = std::process::Command::new(crate::programs::dist().join("bin/cargo-deadheat"));
    let output = cargo
        .args(["deadheat", "test", "--effort", "quick", "--format", "json"])
        .current_dir(place.join(""))
        .output()
        .unwrap();
    let suite: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", crate::programs::text(&output)));
    check(&[(place, suite["tests"][0]["command"][0].as_str().unwrap().to_owned())]);
}
