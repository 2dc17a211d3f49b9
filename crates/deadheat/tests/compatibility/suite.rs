//! The stores of a release's suite, shards, test command, launched tests and generated test open whole, replay and merge.

use super::release::{Release, assert_contains, read_json};
use crate::programs::Place;
use deadheat_campaign::Store;
use serde_json::Value;
use std::process::Command;

/// The stores `suite`, `shards/1` and `shards/2`.
const STORES: &str = "suite-stores.tar.zst";

/// The stores `command`, `scenarios` and those in `launched`, and the program `generated`.
const HARNESS_STORES: &str = "harness-stores.tar.zst";

/// Each release that has this archive, with a directory that holds its program and the archive's contents.
pub fn unpacked(archive: &str) -> impl Iterator<Item = (Release, Place)> {
    let releases: Vec<Release> = Release::all().into_iter().filter(|r| r.has(archive)).collect();
    assert!(!releases.is_empty());
    releases.into_iter().map(move |release| {
        let place = release.unpack("archive");
        release.decompress(archive, Command::new("tar").arg("-xC").arg(place.join("")));
        (release, place)
    })
}

/// The JSON report of a command that has findings.
fn report(place: &Place, command: &[&str]) -> Value {
    let (status, output) = place.run(&[command, &["--format=json", "--output=new.json"]].concat());
    assert_eq!(status, 1, "{command:?}: {output}");
    read_json(&place.join("new.json"))
}

/// Asserts that a report has the tests and proven findings of a recorded one, and that the findings replay from a store.
fn assert_whole(new: &Value, old: &Value, place: &Place, store: &str) {
    let mut tests = old["tests"].clone();
    for test in tests.as_array_mut().unwrap() {
        // A duration may change in its last bit when it is read back.
        test.as_object_mut().unwrap().remove("seconds");
    }
    assert_contains(&new["tests"], &tests, "tests");
    assert_eq!(new["stats"]["complete"], old["stats"]["complete"]);
    let findings = old["findings"].as_array().unwrap();
    let proven: Vec<&Value> = findings.iter().filter(|old| old["verdict"] != "suspected").collect();
    assert!(!proven.is_empty());
    let program = if store == "scenarios" {
        "./generated"
    } else {
        "./subject"
    };
    for old in proven {
        let id = old["id"].as_str().unwrap();
        let same = new["findings"].as_array().unwrap().iter().find(|new| new["id"] == id);
        assert_contains(same.unwrap_or_else(|| panic!("{id} is missing")), old, id);
        let (status, output) = place.run(&["replay", "--store", store, id, "--", program]);
        assert_eq!(status, 0, "{id}: {output}");
    }
}

fn assert_whole_before_and_after_migration(archive: &str, store: &str, recorded: &str) {
    for (release, place) in unpacked(archive) {
        let recorded = release.json(recorded);
        let files = || ["store.sqlite", "tests.json"].map(|name| std::fs::read(place.join(store).join(name)).ok());
        let stored = || report(&place, &["report", "--all", "--store", store]);
        let before = files();
        assert_whole(&stored(), &recorded, &place, store);
        assert!(files() == before, "reading must leave the store usable by its release");
        drop(Store::open(&place.join(store)).unwrap());
        assert_whole(&stored(), &recorded, &place, store);
    }
}

#[test]
fn a_suites_store_is_whole_before_and_after_its_migration() {
    assert_whole_before_and_after_migration(STORES, "suite", "suite.json");
}

#[test]
fn so_is_the_store_of_a_test_command() {
    assert_whole_before_and_after_migration(HARNESS_STORES, "command", "command.json");
}

#[test]
fn so_is_the_store_of_a_generated_test() {
    assert_whole_before_and_after_migration(HARNESS_STORES, "scenarios", "generated.json");
}

#[test]
fn shards_merge_as_they_did() {
    assert_merged_as_recorded(STORES, "shards", "merge.json");
}

#[test]
fn launched_tests_merge_as_they_did() {
    assert_merged_as_recorded(HARNESS_STORES, "launched", "launched.json");
}

fn assert_merged_as_recorded(archive: &str, parts: &str, recorded: &str) {
    for (release, place) in unpacked(archive) {
        let recorded = release.json(recorded);
        let merged = report(&place, &["merge", "--store=merged", parts]);
        assert_eq!(merged["notices"], recorded["notices"]);
        assert_whole(&merged, &recorded, &place, "merged");
        let stored = report(&place, &["report", "--all", "--store=merged"]);
        assert_whole(&stored, &recorded, &place, "merged");
    }
}
