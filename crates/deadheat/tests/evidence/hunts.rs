//! Single programs.

use super::{build, project, reasons, report};
use crate::programs::{Place, guide, skip};
use std::io::{BufRead, BufReader};
use std::process::Stdio;

#[test]
fn a_program_that_fails_in_every_run_is_not_complete() {
    let place = project("always-fails", "add_twice(); return argc > 1 ? 2 : 0;");
    build(&place, "");
    let (status, hunt) = report(&place, &["hunt", "--require-complete", "--", "./t", "--mistyped"]);
    assert_eq!((status, reasons(&hunt["stats"])), (3, vec!["no-passing-run"]));
    let check = "--check=test $DEADHEAT_STATUS = 2";
    let (status, hunt) = report(
        &place,
        &["hunt", "--require-complete", check, "--", "./t", "--mistyped"],
    );
    assert_eq!(status, 0, "{hunt:#}");
}

#[test]
fn a_failure_that_is_no_finding_is_listed_with_a_token_that_replays() {
    let place = project("unproven-failure", "return add_twice() != 2;");
    build(&place, "-DSPLIT");
    // Without isolation, no exit status is attributed to a schedule.
    let (status, hunt) = report(&place, &["hunt", "--no-isolation", "--", "./t"]);
    assert_eq!(
        (status, reasons(&hunt["stats"])),
        (3, vec!["unproven-failures"]),
        "{hunt:#}"
    );
    let notices = hunt["notices"].to_string();
    let token = notices
        .split(' ')
        .find(|word| word.starts_with("dh1."))
        .expect(&notices);
    let (status, replay) = place.run(&["replay", token, "--", "./t"]);
    assert!(status == 0 && replay.contains("status 1"), "{replay}");
}

/// Two threads race, and then take a lock without end.
const ENDLESS: &str = "#include <pthread.h>
int flag, count;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
void *work(void *id) {
    flag = 1;
    for (;;) { pthread_mutex_lock(&lock); count++; pthread_mutex_unlock(&lock); }
}
int main(void) { pthread_t t; pthread_create(&t, 0, work, 0); work(0); }
";

#[test]
fn an_early_race_is_printed_before_its_test_ends_and_survives_an_interrupt() {
    let place = Place::new("early-race");
    place.build("endless", ENDLESS);
    let mut tool = place.tool(&["test", "--timeout=1h", "./endless"]);
    let mut tool = tool.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(tool.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("first finding after")));
    guide::run(&place, &format!("kill -TERM {}", tool.id()));
    let output = tool.wait_with_output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.code() == Some(1) && printed.contains("only its beginning"),
        "{printed}"
    );
    assert!(printed.contains("data race") && printed.contains("flag"), "{printed}");
    assert_eq!(place.run(&["replay", "F1"]).0, 0);
}

#[test]
fn a_proof_survives_baseline_runs_that_use_up_the_budget() {
    let place = Place::with_clock("endless-proof");
    // Only a native run has no plan.
    let source = ENDLESS.replace(
        "int main(void) {",
        "char *getenv(const char *);\nint main(void) { if (!getenv(\"DEADHEAT_PLAN\")) advance_clock(HOUR);",
    );
    place.build("endless", &source);
    let (status, hunt) = report(
        &place,
        &["hunt", "--effort=normal", "--budget=30m", "--timeout=2s", "./endless"],
    );
    assert_eq!(
        (status, &hunt["findings"][0]["kind"]),
        (1, &"data-race".into()),
        "{hunt:#}"
    );
    assert_eq!(hunt["stats"]["complete"], false);
}

#[test]
fn the_cache_notices_a_new_symbol_that_dlsym_finds() {
    let place = Place::new("cache-dlsym");
    place.build("host", include_str!("inputs/host.c"));
    let status = |plugin: &str| {
        place.write("plugin.c", plugin);
        guide::run(&place, "deadheat cc -g -O1 -shared -fPIC plugin.c -o plugin.so");
        let (status, suite) = report(&place, &["test", "--budget=60s", "./host"]);
        (status, suite["tests"][0]["reused"] == "result")
    };
    let plugin = "int version(void) { return 1; }\n";
    assert_eq!([status(plugin), status(plugin)], [(0, false), (0, true)]);
    assert_eq!(
        status(&format!("{plugin}int on_conflict(void) {{ return 0; }}\n")),
        (1, false)
    );
}

#[test]
fn isolated_runs_rename_a_directory_and_write_to_one_of_another_group() {
    if guide::run(&Place::new("user"), "id -u").trim() != "0" {
        return skip("it needs root");
    }
    let place = project(
        "isolation",
        r#"add_twice(); return argc > 1 ? rename("inbox", "work") : !fopen("out", "w");"#,
    );
    build(&place, "");
    guide::run(&place, "mkdir inbox tests; touch inbox/a");
    assert_eq!(
        report(&place, &["test", "--require-complete", "./t", "--", "rename"]).0,
        0
    );
    assert!(place.join("inbox/a").exists());
    let as_user = "cp t tests; cp $(command -v deadheat) tool; chmod 755 .; chown -R 4242:4343 .; cd tests; \
                   setpriv --reuid=4242 --regid=4242 --groups=4343 env HOME=$PWD ../tool test --require-complete ./t";
    guide::run(&place, as_user);
    assert!(!place.join("tests/out").exists());
}

#[test]
fn verify_has_no_answer_without_the_findings_own_runs() {
    let place = project("verify-unknown", "return add_twice() != 2;");
    build(&place, "-DSPLIT");
    assert_eq!(report(&place, &["hunt", "./t"]).0, 1);
    build(&place, "");
    let answer = |budget| {
        let (status, verification) = report(&place, &["verify", "F1", budget]);
        (status, verification["answer"].clone())
    };
    assert_eq!(answer("--budget=1ms"), (3, "unknown".into()));
    assert_eq!(answer("--budget=60s"), (0, "not-reproduced".into()));
}

#[test]
fn the_periodic_work_of_an_endless_program_is_reached_and_late_ticks_are_no_bug() {
    let hunt = |flag: &str| {
        let place = Place::new("daemon");
        place.build_with("cc", "t.c", include_str!("inputs/daemon.c"), &[flag]);
        report(
            &place,
            &[
                "hunt",
                "--effort=normal",
                "--budget=1h",
                "--runs=1",
                "--fail-fast",
                "./t",
            ],
        )
        .1
    };
    let racy = hunt("-O1");
    assert_eq!(racy["findings"][0]["kind"], "data-race", "{racy:#}");
    let watched = hunt("-DWATCHDOG");
    let mut findings = watched["findings"].as_array().unwrap().iter();
    assert!(
        findings.all(|finding| finding["needs_stall_ms"].is_u64()),
        "{watched:#}"
    );
}

#[test]
fn the_updates_of_a_counter_and_the_calls_on_a_path_have_edges() {
    for source in [
        include_str!("inputs/between_increments.c"),
        include_str!("inputs/check_then_create.c"),
    ] {
        let place = Place::new("edges");
        place.build("t", source);
        // The failure must not be left to random schedules.
        let (status, hunt) = report(&place, &["hunt", "--effort=normal", "--budget=1h", "--runs=1", "./t"]);
        assert_eq!(status, 1, "{hunt:#}");
    }
}
