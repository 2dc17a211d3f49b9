//! Builds the test programs of a crate, in the dev profile as `cargo test` does.
//!
//! The program `lib` has the unit tests. The versions of the dependencies are fixed in `benches/corpus/locks`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use serde::Deserialize;
use toml::{Table, Value};

use super::super::project::{self, CorpusProject};
use super::{BuildInputsStamp, BuildInstrumentation, CompilationResult, ProjectBuildDirectory, mutant_runtime_path};

pub(super) const MANIFEST_FILE_NAME: &str = "Cargo.toml";
const UNIT_TEST_PROGRAM_NAME: &str = "lib";

/// The crate's `Cargo.toml`, with a dependency on the support library that enables mutants, and without what the selected tests do not
/// need.
pub(super) fn manifest_for_mutant_build(project: &CorpusProject, original: &str) -> Result<String> {
    let mut manifest: Table = original.parse()?;
    let programs = project.test_program_names();
    for key in ["bench", "example", "lints", "profile"] {
        manifest.remove(key);
    }
    for key in ["autobenches", "autoexamples", "autotests"] {
        subtable_or_insert(&mut manifest, "package")?.insert(key.into(), false.into());
    }
    subtable_or_insert(&mut manifest, "lib")?.insert("test".into(), programs.contains(&UNIT_TEST_PROGRAM_NAME).into());
    let tests = programs.iter().filter(|name| **name != UNIT_TEST_PROGRAM_NAME);
    let tests = tests.map(|name| Table::from_iter([("name".to_owned(), Value::from(*name))]));
    manifest.insert("test".into(), Vec::from_iter(tests).into());
    subtable_or_insert(&mut manifest, "dev-dependencies")?
        .retain(|name, _| project.dev_dependencies.iter().any(|kept| kept == name));
    for (_, target) in subtable_or_insert(&mut manifest, "target")?.iter_mut() {
        target.as_table_mut().map(|target| target.remove("dev-dependencies"));
    }
    let path = Table::from_iter([(
        "path".to_owned(),
        mutant_runtime_path("").to_string_lossy().as_ref().into(),
    )]);
    subtable_or_insert(&mut manifest, "dependencies")?.insert("mutants".into(), path.into());
    // The cache may lie inside this repository's workspace.
    subtable_or_insert(&mut manifest, "workspace")?;
    Ok(toml::to_string(&manifest)?)
}

fn subtable_or_insert<'a>(manifest: &'a mut Table, key: &str) -> Result<&'a mut Table> {
    let value = manifest.entry(key).or_insert_with(|| Table::new().into());
    value.as_table_mut().with_context(|| format!("`{key}` is no table"))
}

/// A line of cargo's JSON output.
#[derive(Deserialize)]
struct CargoArtifactMessage {
    target: CargoArtifactTarget,
    executable: Option<PathBuf>,
}

#[derive(Deserialize)]
struct CargoArtifactTarget {
    name: String,
    kind: Vec<String>,
}

pub(super) fn build_rust_tests(
    workspace: &ProjectBuildDirectory<'_>,
    build: BuildInstrumentation,
    sources: u64,
) -> Result<CompilationResult> {
    let (project, output) = (workspace.project, workspace.output_directory(build));
    let tools = (
        workspace.pass_and_runtime_hashes(build)?,
        fs::read(mutant_runtime_path("mutants.rs"))?,
    );
    let Some(stamp) = BuildInputsStamp::clear_directory_if_outdated(&output, (sources, &project.flags, &tools))? else {
        return Ok(Ok(()));
    };
    let target = output.with_extension("target");
    BuildInputsStamp::clear_directory_if_outdated(&target, &tools)?
        .map(BuildInputsStamp::mark_up_to_date)
        .transpose()?;
    let (lock, kept_lock) = (
        workspace.source_directory().join("Cargo.lock"),
        project::corpus_directory().join(format!("locks/{}.lock", project.name)),
    );
    if kept_lock.exists() {
        fs::copy(&kept_lock, &lock)?;
    }
    let mut cargo = Command::new("cargo");
    match build {
        BuildInstrumentation::Deadheat => {
            cargo = Command::new(workspace.places.dist.join("bin/cargo-deadheat"));
            cargo.args(["deadheat", "build"])
        }
        _ => cargo.args(["build", "--features", "mutants/probes"]),
    };
    cargo.args([
        "--tests",
        "--keep-going",
        "--message-format=json-render-diagnostics,json-diagnostic-short",
    ]);
    cargo.args(&project.flags).current_dir(workspace.source_directory());
    cargo.env("CARGO_TARGET_DIR", &target).env("CARGO_INCREMENTAL", "0");
    let result = cargo.env("RUSTFLAGS", "--cap-lints=allow").output()?;
    if !result.status.success() {
        return Ok(Err(String::from_utf8_lossy(&result.stderr).into_owned()));
    }
    for line in String::from_utf8_lossy(&result.stdout).lines() {
        if let Ok(CargoArtifactMessage {
            target,
            executable: Some(executable),
        }) = serde_json::from_str(line)
        {
            let name = if target.kind == ["test"] {
                &target.name
            } else {
                UNIT_TEST_PROGRAM_NAME
            };
            fs::copy(executable, output.join(name))?;
        }
    }
    fs::copy(lock, kept_lock)?;
    stamp.mark_up_to_date()?;
    Ok(Ok(()))
}
