//! The licence notices of the crates that are linked into deadheat's programs.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::{layout, process};

const SHIPPED_CRATES: [&str; 4] = ["deadheat", "deadheat-runtime", "deadheat-pass", "deadheat-lowering"];
const TARGET_TRIPLE: &str = "x86_64-unknown-linux-gnu";
const NOTICES_PREAMBLE: &str = "\
deadheat is licensed under the MIT licence (LICENSE-MIT) or the Apache License 2.0 (LICENSE-APACHE), at your choice.

Its programs contain parts of Rust's standard library (MIT or Apache 2.0), of LLVM's headers (Apache 2.0 with LLVM
exceptions), SQLite (public domain), and the crates below.
";

#[derive(Deserialize)]
struct CargoPackageList {
    packages: Vec<PackageLicenceInfo>,
}

#[derive(Deserialize)]
struct PackageLicenceInfo {
    name: String,
    version: String,
    license: Option<String>,
    /// The registry or repository that the crate comes from. `None` for a crate of this workspace.
    source: Option<String>,
    manifest_path: PathBuf,
}

fn run_cargo_for_output(arguments: &[&str]) -> Result<String, String> {
    process::output(Command::new(env!("CARGO")).args(arguments).current_dir(layout::root()))
}

/// The texts of the licence files in a crate, those of bundled sources included.
fn licence_file_texts(directory: &Path, depth: u32) -> Vec<String> {
    let paths = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    let of_path = |path: PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
        let is_notice = ["LICEN", "COPYING", "COPYRIGHT", "NOTICE", "UNLICENSE"]
            .iter()
            .any(|start| name.starts_with(start));
        match path.is_dir() {
            true if depth > 0 => licence_file_texts(&path, depth - 1),
            false if is_notice => {
                Vec::from_iter(fs::read(path).map(|text| String::from_utf8_lossy(&text).trim().to_owned()))
            }
            _ => Vec::new(),
        }
    };
    BTreeSet::from_iter(paths).into_iter().flat_map(of_path).collect()
}

/// The text of the licence notices: each linked crate with its licence, and then each distinct licence text with the crates that use it.
pub fn generate_licence_notices() -> Result<String, Box<dyn Error>> {
    let mut tree = vec![
        "tree",
        "--edges=normal,no-proc-macro",
        "--prefix=none",
        "--target",
        TARGET_TRIPLE,
    ];
    tree.extend(SHIPPED_CRATES.iter().flat_map(|name| ["--package", name]));
    let linked = run_cargo_for_output(&tree)?;
    let linked = BTreeSet::from_iter(linked.lines().filter_map(|line| line.split(" (").next()));
    let metadata: CargoPackageList = serde_json::from_str(&run_cargo_for_output(&[
        "metadata",
        "--format-version=1",
        "--filter-platform",
        TARGET_TRIPLE,
    ])?)?;
    let (mut notices, mut users) = (format!("{NOTICES_PREAMBLE}\n"), BTreeMap::<String, Vec<String>>::new());
    for package in metadata.packages.into_iter().filter(|package| package.source.is_some()) {
        let name = format!("{} v{}", package.name, package.version);
        if !linked.contains(name.as_str()) {
            continue;
        }
        writeln!(
            notices,
            "{name}: {}",
            package.license.as_deref().unwrap_or("see its text")
        )?;
        for text in licence_file_texts(&package.manifest_path.with_file_name(""), 1) {
            users.entry(text).or_default().push(name.clone());
        }
    }
    for (text, names) in users {
        write!(notices, "\n{}\n{}\n\n{text}\n", "-".repeat(80), names.join(", "))?;
    }
    Ok(notices)
}

#[test]
fn linked_crates_have_their_notices_and_test_crates_have_none() {
    let notices = generate_licence_notices().unwrap();
    assert!(notices.contains("\nrusqlite v") && notices.contains("Permission is hereby granted"));
    assert!(!notices.contains("\nproptest v"));
}
