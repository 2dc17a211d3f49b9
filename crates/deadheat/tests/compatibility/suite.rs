//! The stores of a released suite and of its shards open whole, replay and merge.

use crate::programs::Place;
use crate::release::{Release, assert_contains, read_json};
use deadheat_campaign::Store;
use serde_json::Value;
use std::process::Command;

/// The stores `suite`, `shards/1` and `shards/2`.
const STORES: &str = "suite-stores.tar.zst";

/// Each release that has a suite, with a directory that holds its program and its stores.
fn unpacked(test: &str) -> impl Iterator<Item = (Release, Place)> {
    let releases: Vec<Release> = Release::all().into_iter().filter(|r| r.has(STORES)).collect();
    assert!(!releases.is_empty());
    releases.into_iter().map(move |release| {
        let place = release.unpack(test);
        release.decompress(STORES, Command::new("tar").arg("-xC").arg(place.join("")));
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
    assert!(proven.len() > 1);
    for old in proven {
        let id = old["id"].as_str().unwrap();
        let same = new["findings"].as_array().unwrap().iter().find(|new| new["id"] == id);
        assert_contains(same.unwrap_or_else(|| panic!("{id} is missing")), old, id);
        let (status, output) = place.run(&["replay", "--store", store, id, "--", "./subject"]);
        assert_eq!(status, 0, "{id}: {output}");
    }
}

#[test]
fn a_suites_store_is_whole_before_and_after_its_migration() {
    for (release, place) in unpacked("suite") {
        let recorded = release.json("suite.json");
        let files = || ["store.sqlite", "tests.json"].map(|name| std::fs::read(place.join("suite").join(name)).ok());
        let stored = || report(&place, &["report", "--all", "--store=suite"]);
        let before = files();
        assert_whole(&stored(), &recorded, &place, "suite");
        assert!(files() == before, "reading must leave the store usable by its release");
        drop(Store::open(&place.join("suite")).unwrap());
        assert_whole(&stored(), &recorded, &place, "suite");
    }
}

#[test]
fn shards_merge_as_they_did() {
    for (release, place) in unpacked("shards") {
        let recorded = release.json("merge.json");
        let merged = report(&place, &["merge", "--store=merged", "shards"]);
        assert_eq!(merged["notices"], recorded["notices"]);
        assert_whole(&merged, &recorded, &place, "merged");
        let stored = report(&place, &["report", "--all", "--store=merged"]);
        assert_whole(&stored, &recorded, &place, "merged");
    }
}
