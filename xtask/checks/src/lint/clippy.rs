//! Runs clippy on the workspace and selects its warnings by file.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use serde::Deserialize;

use crate::{layout, process};

/// A line of cargo's JSON output that carries a diagnostic.
#[derive(Deserialize)]
struct CargoDiagnosticLine {
    message: ClippyDiagnostic,
}

#[derive(Deserialize)]
struct ClippyDiagnostic {
    level: String,
    rendered: String,
    spans: Vec<ClippyDiagnosticSpan>,
}

#[derive(Deserialize)]
struct ClippyDiagnosticSpan {
    file_name: String,
    is_primary: bool,
    expansion: Option<Box<ClippyMacroExpansion>>,
}

/// The macro call from which the code of a diagnostic was expanded, as given in cargo's JSON output.
#[derive(Deserialize)]
struct ClippyMacroExpansion {
    span: ClippyDiagnosticSpan,
}

impl ClippyDiagnosticSpan {
    /// Whether the code was written in one of these files. Code from another crate's macro belongs to its caller.
    fn originates_in_files(&self, files: &BTreeSet<String>) -> bool {
        match &self.expansion {
            Some(call) if self.file_name.starts_with(['/', '<']) => call.span.originates_in_files(files),
            _ => files.contains(&resolve_parent_components(&self.file_name)),
        }
    }
}

/// Resolves `..`, which appears in the names of modules with a `#[path]` attribute.
fn resolve_parent_components(path: &str) -> String {
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            ".." => drop(parts.pop()),
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

/// Cargo with clippy as the compiler of the workspace's crates.
pub fn cargo_with_clippy() -> Command {
    let mut cargo = process::cargo();
    cargo.env(
        "RUSTC_WORKSPACE_WRAPPER",
        layout::root().join("xtask/clippy-wrapper.sh"),
    );
    // Without the cap, a deny-by-default lint in an exempt file would stop the build.
    cargo.env("CLIPPY_ARGS", "--cap-lints=warn");
    cargo
}

/// The command that lints and builds the tests.
///
/// Not `--all-targets`: within the workspace, the runtime's dependencies get `std`, so it compiles only as a test.
/// Examples and benchmarks are modules of their crate's integration tests, so they are checked but not linked.
pub fn lint_and_build_tests_command() -> Command {
    let mut cargo = cargo_with_clippy();
    cargo.args([
        "build",
        "--workspace",
        "--tests",
        "--keep-going",
        "--message-format=json",
    ]);
    cargo
}

/// Runs `cargo`, and returns the distinct warnings in `files` and compile errors in any file, as text, together with cargo's whole output.
pub fn run_and_collect_warnings(
    mut cargo: Command,
    files: &BTreeSet<String>,
) -> Result<(BTreeSet<String>, String), String> {
    let output = cargo.stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("clippy: {error}"))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let found = relevant_diagnostics(&text, files);
    if !output.status.success() {
        return Err(format!("{}the tests do not compile", String::from_iter(found)));
    }
    Ok((found, text))
}

fn relevant_diagnostics(json_lines: &str, files: &BTreeSet<String>) -> BTreeSet<String> {
    let lines = json_lines
        .lines()
        .filter_map(|l| serde_json::from_str::<CargoDiagnosticLine>(l).ok());
    lines
        .map(|line| line.message)
        .filter(|d| {
            d.level == "error"
                || d.spans
                    .iter()
                    .any(|span| span.is_primary && span.originates_in_files(files))
        })
        .map(|diagnostic| diagnostic.rendered)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn span(file: &str, called_from: Option<Value>) -> Value {
        json!({"file_name": file, "is_primary": true, "expansion": called_from.map(|span| json!({"span": span}))})
    }

    fn is_selected(level: &str, span: Value) -> bool {
        let line = json!({"message": {"level": level, "rendered": "text", "spans": [span]}});
        let output = format!("{{\"reason\":\"compiler-artifact\"}}\n{line}\n");
        !relevant_diagnostics(&output, &BTreeSet::from(["src/new.rs".to_string()])).is_empty()
    }

    #[test]
    fn warnings_count_in_new_files_and_errors_everywhere() {
        assert!(is_selected("warning", span("src/new.rs", None)));
        assert!(is_selected("warning", span("tests/../src/new.rs", None)));
        assert!(!is_selected("warning", span("src/old.rs", None)));
        assert!(is_selected("error", span("src/old.rs", None)));
    }

    #[test]
    fn a_warning_in_a_macro_belongs_to_its_author_within_the_workspace() {
        let call = || Some(span("src/new.rs", None));
        assert!(is_selected("warning", span("/rustc/library/macros.rs", call())));
        assert!(!is_selected("warning", span("src/old.rs", call())));
    }
}
