//! Checks the structural rules that ARCHITECTURE.md states for the code of `deadheat hunt`: which file stores suspected bugs (the ledger),
//! which one makes proofs, and how searches are added.

use regex_lite::Regex;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use crate::cycles::{imported_modules, module_path_of_file};
use crate::layers::rust_files_below;
use crate::layout;

const HUNT_SOURCE_DIRECTORY: &str = "campaign/src/session/hunt";

/// The code of the sources in these directories of `crates`, without comments and unit tests.
fn non_test_code_by_file(directories: &[&str]) -> BTreeMap<String, String> {
    let root = layout::root().join("crates");
    let read = |file: std::path::PathBuf| {
        let source = fs::read_to_string(&file).unwrap();
        let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
        let name = file.strip_prefix(&root).unwrap().display().to_string();
        (name, Vec::from_iter(lines).join("\n"))
    };
    let files = directories
        .iter()
        .flat_map(|directory| rust_files_below(&root.join(directory)));
    files
        .map(read)
        .filter(|(name, _)| !name.ends_with("/simulated.rs"))
        .collect()
}

fn source_files_matching_regex(directories: &[&str], pattern: &str) -> Vec<String> {
    let (pattern, mut files) = (Regex::new(pattern).unwrap(), non_test_code_by_file(directories));
    files.retain(|_, code| pattern.is_match(code));
    files.into_keys().collect()
}

#[test]
fn one_file_makes_every_proof() {
    let files = source_files_matching_regex(&["campaign/src", "confirm/src"], r"(?m)[|=(] ?Proof \{|^ *Proof \{");
    assert_eq!(files, ["confirm/src/verdict/proof.rs"]);
}

#[test]
fn only_the_ledger_stores_claims() {
    let files = source_files_matching_regex(
        &["campaign/src"],
        r"(?m)^ *(pub(\(\w+\))? )?\w+: [^&(\n]*\bTrackedBug<.*,$",
    );
    assert_eq!(files, [format!("{HUNT_SOURCE_DIRECTORY}/ledger.rs")]);
}

#[test]
fn a_stage_holds_no_results() {
    let stage = &non_test_code_by_file(&["confirm/src"])["confirm/src/stage.rs"];
    let fields = stage
        .split_once("pub struct Stage {")
        .unwrap()
        .1
        .split_once("\n}")
        .unwrap()
        .0;
    let results = Regex::new(r"\b(Log|RunLogEntries|Sign|ObservedSymptom|Example|Proof|Run|Outcome|BadEnd)\b").unwrap();
    assert_eq!(results.find(fields).map(|found| found.as_str()), None);
    let former = r"(struct|enum|type) (Subject|Trials|Judged|Found)\b";
    assert_eq!(
        source_files_matching_regex(&[HUNT_SOURCE_DIRECTORY, "confirm/src", "planner/src"], former),
        [""; 0]
    );
}

#[test]
fn no_type_of_the_hunt_has_methods_in_more_than_two_files() {
    let header = Regex::new(r"(?m)^impl(<[^>]*>)? (\w+ for )?(\w+)").unwrap();
    let (mut homes, files) = (
        BTreeMap::<&str, BTreeSet<&str>>::new(),
        non_test_code_by_file(&[HUNT_SOURCE_DIRECTORY]),
    );
    for (file, code) in &files {
        for block in header.captures_iter(code) {
            homes.entry(block.get(3).unwrap().as_str()).or_default().insert(file);
        }
    }
    assert!(homes.contains_key("PossibleBugLedger"), "{homes:?}");
    homes.retain(|_, files| files.len() > 2);
    assert!(homes.is_empty(), "{homes:?}");
}

#[test]
fn the_files_of_the_hunt_import_only_those_after_them() {
    let root = layout::root().join("crates");
    let overview = fs::read_to_string(root.join(format!("{HUNT_SOURCE_DIRECTORY}.rs"))).unwrap();
    let link = Regex::new(r"\[`(\w+)`\]").unwrap();
    let order = Vec::from_iter(link.captures_iter(&overview).map(|link| link[1].to_owned()));
    let as_module = |(name, code): (String, String)| (module_path_of_file(&name["campaign/src/".len()..]), code);
    let files: BTreeMap<_, _> = non_test_code_by_file(&["campaign/src"])
        .into_iter()
        .map(as_module)
        .collect();
    let place = |file: &[String]| match file {
        [session, hunt, name, ..] if session == "session" && hunt == "hunt" => Some(
            order
                .iter()
                .position(|listed| listed == name)
                .unwrap_or_else(|| panic!("{name} is not listed")),
        ),
        _ => None,
    };
    for (file, own) in files.keys().filter_map(|file| Some((file, place(file)?))) {
        let upwards = imported_modules(file, &files)
            .into_iter()
            .find(|other| place(other).is_some_and(|other| other < own));
        assert_eq!(upwards, None, "imported by {file:?}");
    }
}

#[test]
fn other_files_name_a_search_only_once() {
    // The planner asks the first two for the cost of runs, and hands the state of the third to a later hunt.
    let consulted = ["EdgeSearch", "DirectedSearch", "ExhaustiveSearch"];
    let (files, header) = (
        non_test_code_by_file(&["planner/src"]),
        Regex::new(r"impl SearchStrategy for (\w+)").unwrap(),
    );
    let mut count = 0;
    for (home, code) in &files {
        for search in header
            .captures_iter(code)
            .filter(|search| !consulted.contains(&&search[1]))
        {
            let name = Regex::new(&format!(r"\b{}::default\b|[<&]{0}\b", &search[1])).unwrap();
            let others = files.iter().filter(|(file, _)| *file != home);
            let uses = others.flat_map(|(file, code)| name.find_iter(code).map(move |_| file.as_str()));
            assert_eq!(Vec::from_iter(uses), ["planner/src/planner.rs"], "{}", &search[1]);
            count += 1;
        }
    }
    assert!(count > 0);
}
