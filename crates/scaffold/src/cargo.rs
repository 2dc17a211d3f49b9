//! The user's package as cargo sees it, and the cargo commands that run on it.

use crate::changes::UndoableFileChanges;
use crate::{NewTestError, NewTestOptions};
use serde::Deserialize;
use std::collections::HashMap;
use std::io::{Seek, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

#[derive(Deserialize)]
struct CargoMetadataOutput {
    packages: Vec<CargoMetadataPackage>,
    workspace_root: PathBuf,
    resolve: Option<ResolvedDependencyGraph>,
}

#[derive(Deserialize)]
struct ResolvedDependencyGraph {
    nodes: Vec<DependencyGraphNode>,
}

#[derive(Deserialize)]
struct DependencyGraphNode {
    id: String,
    deps: Vec<DependencyGraphEdge>,
}

#[derive(Deserialize)]
struct DependencyGraphEdge {
    name: String,
    pkg: String,
    dep_kinds: Vec<DependencyEdgeKind>,
}

#[derive(Deserialize)]
struct DependencyEdgeKind {
    kind: Option<String>,
}

#[derive(Deserialize)]
pub struct CargoMetadataPackage {
    pub id: String,
    pub name: String,
    pub version: String,
    pub manifest_path: PathBuf,
    targets: Vec<CargoMetadataTarget>,
}

#[derive(Deserialize)]
pub struct CargoMetadataTarget {
    name: String,
    kind: Vec<String>,
    pub src_path: PathBuf,
    pub edition: String,
}

impl CargoMetadataTarget {
    pub fn crate_name(&self) -> String {
        self.name.replace('-', "_")
    }

    fn is_library(&self) -> bool {
        self.kind.iter().any(|kind| matches!(&**kind, "lib" | "rlib" | "dylib"))
    }
}

impl CargoMetadataPackage {
    pub fn library_target(&self) -> Option<&CargoMetadataTarget> {
        self.targets.iter().find(|target| target.is_library())
    }

    pub fn manifest_directory(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(Path::new("."))
    }
}

/// One line of cargo's output with `--message-format=json`.
#[derive(Deserialize)]
#[serde(tag = "reason", rename_all = "kebab-case")]
enum CargoJsonMessage {
    CompilerArtifact {
        package_id: String,
        target: CargoMetadataTarget,
        profile: CargoArtifactProfile,
        features: Vec<String>,
        filenames: Vec<PathBuf>,
    },
    BuildScriptExecuted {
        package_id: String,
        cfgs: Vec<String>,
        env: Vec<(String, String)>,
        out_dir: String,
    },
    #[serde(rename = "compiler-message")]
    Diagnostic {
        target: CargoMetadataTarget,
        message: RustcDiagnostic,
    },
}

#[derive(Deserialize)]
struct CargoArtifactProfile {
    test: bool,
}

#[derive(Deserialize)]
struct RustcDiagnostic {
    level: String,
    message: String,
    rendered: Option<String>,
    spans: Vec<RustcDiagnosticSpan>,
}

#[derive(Deserialize)]
struct RustcDiagnosticSpan {
    line_end: usize,
    is_primary: bool,
    expansion: Option<Box<RustcMacroExpansion>>,
}

#[derive(Deserialize)]
struct RustcMacroExpansion {
    span: RustcDiagnosticSpan,
}

impl RustcDiagnosticSpan {
    /// The line of an error, outside any macro expansion. It is the span's last line, since a call's span may begin with its whole call
    /// chain.
    fn line_outside_macros(&self) -> usize {
        self.expansion
            .as_ref()
            .map_or(self.line_end, |outer| outer.span.line_outside_macros())
    }
}

/// A compiler error in the generated test.
pub struct CompileError {
    /// The line of the error, counted from 1.
    pub line: usize,
    pub message: String,
}

/// The compiled file of a library, and the `cfg` options and environment variables with which it was compiled.
#[derive(Default)]
pub struct CompiledLibrary {
    pub file: Option<PathBuf>,
    pub cfgs: Vec<String>,
    pub environment: Vec<(String, String)>,
}

/// The result of checking the package and its dependencies.
pub struct CargoCheckResult {
    /// How each library was compiled, by package id.
    pub libraries: HashMap<String, CompiledLibrary>,
    /// The error messages, if something did not compile.
    pub failure: Option<String>,
}

pub struct UserCargoProject {
    metadata: CargoMetadataOutput,
    /// The index of the package that gets the test.
    package: usize,
    offline: bool,
}

fn cargo_command(subcommand: &str, manifest: Option<&Path>, offline: bool) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
    command.arg(subcommand).args(offline.then_some("--offline"));
    if let Some(manifest) = manifest {
        command.arg("--manifest-path").arg(manifest);
    }
    command
}

/// Runs a command that must succeed, and returns its output.
pub fn run_and_capture_stdout(name: &str, command: &mut Command) -> Result<String, NewTestError> {
    let output = command
        .output()
        .map_err(|error| NewTestError::command_failed(name, error))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into()),
        false => Err(NewTestError::command_failed(
            name,
            String::from_utf8_lossy(&output.stderr),
        )),
    }
}

fn run_cargo_metadata(manifest: &Path, offline: bool, arguments: &[&str]) -> Result<CargoMetadataOutput, NewTestError> {
    let mut command = cargo_command("metadata", Some(manifest), offline);
    let text = run_and_capture_stdout("cargo metadata", command.arg("--format-version=1").args(arguments))?;
    serde_json::from_str(&text).map_err(|error| NewTestError::command_failed("cargo metadata", error))
}

fn parse_json_messages(output: &Output) -> impl Iterator<Item = CargoJsonMessage> {
    let lines = output.stdout.split(|byte| *byte == b'\n');
    lines.filter_map(|line| serde_json::from_slice(line).ok())
}

/// The error text of a failed cargo command: the compiler's first three errors, followed by cargo's standard error. `None` on success.
fn cargo_failure_text(output: &Output) -> Option<String> {
    let errors = parse_json_messages(output).filter_map(|message| match message {
        CargoJsonMessage::Diagnostic { message, .. } if message.level == "error" => message.rendered,
        _ => None,
    });
    (!output.status.success()).then(|| errors.take(3).collect::<String>() + &String::from_utf8_lossy(&output.stderr))
}

impl UserCargoProject {
    pub fn load_from_cargo_metadata(
        options: &NewTestOptions,
        changes: &mut UndoableFileChanges,
    ) -> Result<UserCargoProject, NewTestError> {
        let offline = options.offline;
        let mut locate = cargo_command("locate-project", options.manifest_path.as_deref(), offline);
        let manifest = run_and_capture_stdout("cargo locate-project", locate.arg("--message-format=plain"))?;
        let manifest = Path::new(manifest.trim_end());
        let workspace = run_cargo_metadata(manifest, offline, &["--no-deps"])?;
        let chosen = workspace.packages.iter().find(|package| match &options.package {
            Some(name) => package.name == *name,
            None => package.manifest_path == manifest,
        });
        let Some(chosen) = chosen else {
            let members = workspace.packages.into_iter().map(|package| package.name).collect();
            return Err(match options.package.clone() {
                Some(name) => NewTestError::UnknownPackage { name, members },
                None => NewTestError::VirtualManifest(members),
            });
        };
        changes.back_up_original(&workspace.workspace_root.join("Cargo.lock"))?;
        // Without the filter, cargo would download the dependencies of every platform.
        let version = run_and_capture_stdout("cargo -vV", &mut cargo_command("-vV", None, false))?;
        let host = version.lines().find_map(|line| line.strip_prefix("host: "));
        let filter = host.map_or(Vec::new(), |host| vec!["--filter-platform", host]);
        let metadata = run_cargo_metadata(&chosen.manifest_path, offline, &filter)?;
        let package = metadata.packages.iter().position(|package| package.id == chosen.id);
        Ok(UserCargoProject {
            package: package
                .ok_or_else(|| NewTestError::command_failed("cargo metadata", "it does not list the package"))?,
            metadata,
            offline,
        })
    }

    pub fn selected_package(&self) -> &CargoMetadataPackage {
        &self.metadata.packages[self.package]
    }

    pub fn package_by_id(&self, id: &str) -> Option<&CargoMetadataPackage> {
        self.metadata.packages.iter().find(|package| package.id == id)
    }

    pub fn workspace_root(&self) -> &Path {
        &self.metadata.workspace_root
    }

    /// The direct dependencies and dev-dependencies of the package that gets the test, each with the crate name by which the test can refer
    /// to it.
    pub fn dependencies_usable_in_tests(&self) -> impl Iterator<Item = (&str, &CargoMetadataPackage)> {
        self.direct_dependencies_of(self.selected_package(), true)
    }

    /// Direct dependencies, each with the name by which `package` refers to it.
    pub fn direct_dependencies_of(
        &self,
        package: &CargoMetadataPackage,
        with_dev: bool,
    ) -> impl Iterator<Item = (&str, &CargoMetadataPackage)> {
        let mut nodes = self.metadata.resolve.iter().flat_map(|resolve| &resolve.nodes);
        let edges = nodes
            .find(|node| node.id == package.id)
            .into_iter()
            .flat_map(|node| &node.deps);
        let is_wanted =
            move |edge: &DependencyEdgeKind| edge.kind.as_ref().is_none_or(|kind| with_dev && kind == "dev");
        edges
            .filter(move |edge| edge.dep_kinds.iter().any(is_wanted))
            .filter_map(|edge| Some((&*edge.name, self.package_by_id(&edge.pkg)?)))
    }

    /// Chooses a name and a file for a new test target, such that neither exists yet.
    pub fn unused_test_name_and_path(&self, stem: &str) -> (String, PathBuf) {
        let (package, mut name, mut number) = (self.selected_package(), format!("{stem}_concurrent"), 1);
        loop {
            let file = package.manifest_directory().join("tests").join(format!("{name}.rs"));
            if file.symlink_metadata().is_err() && package.targets.iter().all(|target| target.name != name) {
                return (name, file);
            }
            number += 1;
            name = format!("{stem}_concurrent_{number}");
        }
    }

    fn run_cargo_check(&self, arguments: &[&str]) -> Result<Output, NewTestError> {
        let mut command = cargo_command("check", Some(&self.selected_package().manifest_path), self.offline);
        command.args(["--quiet", "--message-format=json"]).args(arguments);
        command
            .output()
            .map_err(|error| NewTestError::command_failed("cargo check", error))
    }

    /// Runs `cargo check` on everything that a test depends on. A compile failure is not an error yet, since it may be in another test.
    pub fn cargo_check_libraries(&self) -> Result<CargoCheckResult, NewTestError> {
        let mut arguments = vec!["--tests", "--keep-going"];
        arguments.extend(self.selected_package().library_target().map(|_| "--lib"));
        let output = self.run_cargo_check(&arguments)?;
        let mut libraries = HashMap::<_, CompiledLibrary>::new();
        let mut scripts = HashMap::new();
        for message in parse_json_messages(&output) {
            match message {
                CargoJsonMessage::CompilerArtifact {
                    package_id,
                    target,
                    profile,
                    features,
                    filenames,
                } if !profile.test && (target.is_library() || target.kind == ["proc-macro"]) => {
                    // A library that build scripts use too is compiled a second time for them, to several files.
                    let library = libraries.entry(package_id).or_default();
                    if filenames.len() == 1 || library.file.is_none() {
                        library.file = filenames.into_iter().next();
                        library.cfgs = features.iter().map(|name| format!("feature={name:?}")).collect();
                    }
                }
                CargoJsonMessage::BuildScriptExecuted {
                    package_id,
                    cfgs,
                    mut env,
                    out_dir,
                } => {
                    env.push(("OUT_DIR".into(), out_dir));
                    scripts.insert(package_id, (cfgs, env));
                }
                _ => {}
            }
        }
        for (id, (cfgs, environment)) in scripts {
            if let Some(library) = libraries.get_mut(&id) {
                library.cfgs.extend(cfgs);
                library.environment = environment;
            }
        }
        Ok(CargoCheckResult {
            libraries,
            failure: cargo_failure_text(&output),
        })
    }

    /// The compiler errors in the test target with this name. There are none if it compiles.
    pub fn compile_errors_of_test(&self, name: &str) -> Result<Vec<CompileError>, NewTestError> {
        let output = self.run_cargo_check(&["--test", name])?;
        let errors = parse_json_messages(&output).filter_map(|message| match message {
            CargoJsonMessage::Diagnostic { target, message } if target.name == name && message.level == "error" => {
                Some(CompileError {
                    line: message.spans.iter().find(|span| span.is_primary)?.line_outside_macros(),
                    message: message.message.lines().next()?.into(),
                })
            }
            _ => None,
        });
        let errors: Vec<_> = errors.collect();
        match cargo_failure_text(&output) {
            Some(text) if errors.is_empty() => Err(NewTestError::command_failed("cargo check", text)),
            _ => Ok(errors),
        }
    }

    /// Formats source text in the package's style, if rustfmt is installed.
    pub fn format_with_rustfmt(&self, text: String) -> String {
        let formatted = || {
            let mut input = tempfile::tempfile().ok()?;
            input.write_all(text.as_bytes()).and_then(|()| input.rewind()).ok()?;
            let mut command = Command::new("rustfmt");
            command.args(["--edition", &self.selected_package().targets.first()?.edition]);
            run_and_capture_stdout(
                "rustfmt",
                command
                    .current_dir(self.selected_package().manifest_directory())
                    .stdin(input),
            )
            .ok()
        };
        formatted().filter(|text| !text.is_empty()).unwrap_or(text)
    }
}
