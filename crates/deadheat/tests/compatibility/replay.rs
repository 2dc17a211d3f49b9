//! Executions that a release recorded replay with the program as that release built it.

use super::release::{BUGS, BUNDLE, Release, SOURCE};
use crate::programs::{Place, text};
use deadheat_campaign::Store;
use std::io::Write;
use std::os::unix::ffi::OsStringExt;
use std::process::Stdio;

/// Makes the store look as if it had been recorded in this directory.
fn relocate(place: &Place) {
    let store = Store::open(&place.join(".deadheat")).unwrap();
    for mut input in store.inputs().unwrap().into_iter().rev() {
        input.file = place.join("subject").into_os_string().into_vec();
        input.directory = place.join("").into_os_string().into_vec();
        store.save_input(&input).unwrap();
    }
}

/// Replays every recorded finding with the command line that `arguments` makes of its label, token and bug. Exit status
/// 0 means that the schedule had the recorded hash.
fn replay_all(release: &Release, place: &Place, arguments: fn(&str, &str, &str) -> String) {
    for bug in BUGS {
        for finding in release.findings(bug) {
            let (id, token) = (finding["id"].as_str().unwrap(), finding["replay"].as_str().unwrap());
            let command = arguments(id, token, bug);
            let (status, output) = place.run(&command.split(' ').collect::<Vec<_>>());
            assert_eq!(status, 0, "{command}: {output}");
            if finding["harm"]["kind"] == "assertion" {
                assert!(output.contains("Assertion"), "{command}: {output}");
            }
        }
    }
}

#[test]
fn findings_replay_by_label() {
    for release in Release::all() {
        let place = release.unpack("label");
        relocate(&place);
        replay_all(&release, &place, |id, _, _| format!("replay {id}"));
    }
}

#[test]
fn findings_replay_with_a_program_that_was_moved() {
    for release in Release::all() {
        let place = release.unpack("moved");
        replay_all(&release, &place, |id, _, _| format!("replay {id} -- ./subject"));
    }
}

#[test]
fn tokens_replay() {
    for release in Release::all() {
        let place = release.unpack("token");
        replay_all(&release, &place, |_, token, bug| {
            format!("replay {token} -- ./subject {bug}")
        });
    }
}

#[test]
fn bundles_replay() {
    let place = Place::new("compatibility-bundle");
    for release in Release::all().iter().filter(|release| release.has(BUNDLE)) {
        let (status, output) = place.run(&["replay", release.file(BUNDLE).to_str().unwrap()]);
        assert!(status == 0 && output.contains("the same schedule"), "{output}");
    }
}

/// Runs `replay --gdb` until it stops, and asserts that threads stand at the marked lines, one for each mark.
fn assert_gdb_stops(place: &Place, arguments: &[&str], marks: [&str; 2]) {
    let mut command = place.tool(&["replay", "--gdb"]);
    command.args(arguments).stdin(Stdio::piped());
    let mut gdb = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    gdb.stdin.take().unwrap().write_all(b"quit\n").unwrap();
    let output = text(&gdb.wait_with_output().unwrap());
    let mut threads: Vec<&str> = output.lines().filter(|line| line.contains("(gdb thread ")).collect();
    for mark in marks {
        let line = SOURCE.lines().position(|line| line.contains(mark)).unwrap() + 1;
        let at = threads.iter().position(|t| t.contains(&format!("subject.c:{line} ")));
        threads.remove(at.unwrap_or_else(|| panic!("no thread at {mark}: {output}")));
    }
}

#[test]
fn gdb_stops_at_the_race_and_at_the_deadlock() {
    for release in Release::all() {
        let place = release.unpack("gdb");
        relocate(&place);
        let races = release.findings("races");
        let race = races.iter().find(|f| f["object"]["name"] == "counter").unwrap();
        let (id, token) = (race["id"].as_str().unwrap(), race["replay"].as_str().unwrap());
        assert_gdb_stops(&place, &[id], ["// COUNT"; 2]);
        assert_gdb_stops(
            &place,
            &[token, "--stdin", "/dev/null", "--", "./subject", "races"],
            ["// COUNT"; 2],
        );
        let deadlock = &release.findings("deadlock")[0];
        let id = deadlock["id"].as_str().unwrap();
        assert_gdb_stops(&place, &[id], ["// FORWARD", "// BACKWARD"]);
    }
}
