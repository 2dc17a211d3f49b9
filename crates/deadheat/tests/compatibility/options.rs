//! Every command, option and option value of a release is still accepted.

use super::release::Release;
use crate::programs::{Place, dist, text};
use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, Stdio};

/// The values to try for the placeholder that an option had in `--help`.
fn values(command: &str, placeholder: &str) -> &'static [&'static str] {
    match (placeholder, command) {
        ("<FORMAT>", "table") => &["human", "json", "markdown"],
        ("<FORMAT>", "select") => &["human", "json", "html"],
        ("<FORMAT>", "verify") => &["human", "json"],
        ("<FORMAT>", _) => &["human", "json", "sarif", "junit", "html"],
        ("<FORMAT:FILE>", _) => &["brief:name", "markdown:name", "github:name", "junit:name"],
        ("<DURATION>", _) => &["500ms", "1.5s", ".5s", "2 s", "2m", "2min", "1h"],
        ("<VERDICT>", _) => &["suspected", "real", "harmful"],
        ("<ORDER>", _) => &["generational", "depth-first"],
        ("<MODE>", _) => &["off", "branch", "race-safe"],
        ("<KINDS>", _) => &["arguments,environment,stdin,files,connections,random,time"],
        ("<PORT|FILE|LINE>", _) => &["7000", "port:7000", "file:ready", "line:listening"],
        ("<same>", _) => &["same"],
        ("<N>", _) => &["2"],
        ("<P>", _) => &["0", "0.5", "1"],
        ("<I/N>", _) => &["1/2"],
        ("<ENGINE>", _) => &["local", "slurm"],
        ("<EFFORT>", _) => &["quick", "normal", "thorough", "exhaustive"],
        ("<MODEL>", _) => &["sc", "tso", "c11"],
        ("<ARG>" | "<ARGUMENT>", _) => &["--flag"],
        ("<FILE>" | "<DIR>" | "<PATH>" | "<STORE>" | "<REPORT>", _) => &["name"],
        ("<CMD>" | "<COMMAND>", _) => &["name"],
        ("<ID>" | "<FUNCTION>" | "<NAME>" | "<SPEC>" | "<FEATURES>" | "<REGEX>", _) => &["name"],
        _ => panic!("no sample value for {placeholder}"),
    }
}

/// The parser checks the words before `--help` and then stops, so nothing is run.
#[test]
fn every_option_is_parsed() {
    let place = Place::new("compatibility-options");
    let (status, output) = place.run(&["hunt", "--search", "no-such-order", "--help"]);
    assert_eq!(status, 2, "`--help` must not hide a wrong value: {output}");
    // Each release is tried by itself, since two names of one option cannot stand in one command line.
    for release in Release::all() {
        assert_options_are_parsed(&place, &std::fs::read_to_string(release.file("options.txt")).unwrap());
    }
}

fn assert_options_are_parsed(place: &Place, all: &str) {
    let assert_parsed = |words: &[&str]| {
        let (status, output) = place.run(&[words, &["--help"]].concat());
        assert_eq!(status, 0, "{words:?}: {output}");
    };
    // One command line has the nth value of every long option. A short option would repeat its long form.
    let mut lines = BTreeMap::<_, Vec<&str>>::new();
    for line in BTreeSet::from_iter(all.lines()) {
        let (command, uses) = match line.split(' ').collect::<Vec<_>>()[..] {
            // The compilers would pass `--help` on to clang or rustc.
            [command] => ("help", vec![vec![command]]),
            [command, flag] => (command, vec![vec![flag]]),
            [command, option, placeholder] => {
                let uses = values(command, placeholder).iter().map(|value| vec![option, *value]);
                (command, uses.collect())
            }
            _ => panic!("malformed line: {line}"),
        };
        for (nth, words) in uses.into_iter().enumerate() {
            match words[..] {
                [name] if command == "help" => assert_eq!(place.run(&["help", name]).0, 0, "{name}"),
                [option, ..] if option.starts_with("--") && option != "--help" => {
                    lines.entry((command, nth)).or_default().extend(words);
                }
                _ => assert_parsed(&[&[command], &words[..]].concat()),
            }
        }
    }
    for ((command, _), words) in lines {
        assert_parsed(&[&[command], &words[..]].concat());
    }
    assert_parsed(&["--version"]);
}

/// `cargo deadheat` hands options that it does not know to cargo, so only a real package shows that they are accepted.
#[test]
fn cargo_deadheat_runs_with_every_option() {
    let place = Place::new("compatibility-cargo");
    std::fs::create_dir(place.join("src")).unwrap();
    place.write(
        "Cargo.toml",
        "[package]\nname = \"small\"\nversion = \"0.1.0\"\nedition = \"2024\"\n[workspace]\n",
    );
    place.write("src/main.rs", "fn main() {}\n#[test]\nfn passes() {}\n");
    place.write("empty", "");
    for release in Release::all() {
        for line in std::fs::read_to_string(release.file("cargo.txt")).unwrap().lines() {
            let (status, arguments) = line.split_once(' ').unwrap();
            let mut command = Command::new(dist().join("bin/cargo-deadheat"));
            command.arg("deadheat").args(arguments.split(' '));
            command.current_dir(place.join("")).stdin(Stdio::null());
            command.env_remove("RUSTFLAGS").env_remove("CARGO_TARGET_DIR");
            // This front end does not instrument the standard library first, which takes half a minute.
            let output = command.env("DEADHEAT_FRONTEND", "clang").output().unwrap();
            assert_eq!(
                output.status.code(),
                status.parse().ok(),
                "{arguments}: {}",
                text(&output)
            );
        }
    }
}
