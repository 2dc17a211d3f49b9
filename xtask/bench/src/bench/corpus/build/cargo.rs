//! Builds the test programs of a crate, in the dev profile as `cargo test` does.
//!
//! The program `lib` has the unit tests. The versions of the dependencies are fixed in `benches/corpus/locks`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use serde::Deserialize;
use toml::{Table, Value};

use super::super::project::{self, Project};
use super::{Build, Compiled, Stamp, Workspace, runtime};

pub(super) const MANIFEST: &str = "Cargo.toml";
const UNIT_TESTS: &str = "lib";

/// The crate's manifest with the runtime of the mutants, and without what the selected tests do not need.
pub(super) fn manifest(project: &Project, original: &str) -> Result<String> {
    let mut manifest: Table = original.parse()?;
    let programs = project.test_programs();
    for key in ["bench", "example", "lints", "profile"] {
        manifest.remove(key);
    }
    for key in ["autobenches", "autoexamples", "autotests"] {
        table(&mut manifest, "package")?.insert(key.into(), false.into());
    }
    table(&mut manifest, "lib")?.insert("test".into(), programs.contains(&UNIT_TESTS).into());
    let tests = programs.iter().filter(|name| **name != UNIT_TESTS);
    let tests = tests.map(|name| Table::from_iter([("name".to_owned(), Value::from(*name))]));
    manifest.insert("test".into(), Vec::from_iter(tests).into());
    table(&mut manifest, "dev-dependencies")?
        .retain(|name, _| project.dev_dependencies.iter().any(|kept| kept == name));
    for (_, target) in table(&mut manifest, "target")?.iter_mut() {
        target.as_table_mut().map(|target| target.remove("dev-dependencies"));
    }
    let path = Table::from_iter([("path".to_owned(), runtime("").to_string_lossy().as_ref().into())]);
    table(&mut manifest, "dependencies")?.insert("mutants".into(), path.into());
    // The cache may lie inside this repository's workspace.
    table(&mut manifest, "workspace")?;
    Ok(toml::to_string(&manifest)?)
}

fn table<'a>(manifest: &'a mut Table, key: &str) -> Result<&'a mut Table> {
    let value = manifest.entry(key).or_insert_with(|| Table::new().into());
    value.as_table_mut().with_context(|| format!("`{key}` is no table"))
}

/// A line of cargo's JSON output.
#[derive(Deserialize)]
struct Message {
    target: Target,
    executable: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

pub(super) fn build(workspace: &Workspace<'_>, build: Build, sources: u64) -> Result<Compiled> {
    let (project, output) = (workspace.project, workspace.output(build));
    let tools = (workspace.deadheat_parts(build)?, fs::read(runtime("mutants.rs"))?);
    let Some(stamp) = Stamp::if_outdated(&output, (sources, &project.flags, &tools))? else {
        return Ok(Ok(()));
    };
    let target = output.with_extension("target");
    Stamp::if_outdated(&target, &tools)?.map(Stamp::write).transpose()?;
    let (lock, kept_lock) = (
        workspace.tree().join("Cargo.lock"),
        project::directory().join(format!("locks/{}.lock", project.name)),
    );
    if kept_lock.exists() {
        fs::copy(&kept_lock, &lock)?;
    }
    let mut cargo = Command::new("cargo");
    match build {
        Build::Deadheat => {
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
    cargo.args(&project.flags).current_dir(workspace.tree());
    cargo.env("CARGO_TARGET_DIR", &target).env("CARGO_INCREMENTAL", "0");
    let result = cargo.env("RUSTFLAGS", "--cap-lints=allow").output()?;
    if !result.status.success() {
        return Ok(Err(String::from_utf8_lossy(&result.stderr).into_owned()));
    }
    for line in String::from_utf8_lossy(&result.stdout).lines() {
        if let Ok(Message {
            target,
            executable: Some(executable),
        }) = serde_json::from_str(line)
        {
            let name = if target.kind == ["test"] {
                &target.name
            } else {
                UNIT_TESTS
            };
            fs::copy(executable, output.join(name))?;
        }
    }
    fs::copy(lock, kept_lock)?;
    stamp.write()?;
    Ok(Ok(()))
}
