//! The user's package as cargo sees it, and the cargo commands that run on it.

use crate::changes::Changes;
use crate::{Error, Options};
use serde::Deserialize;
use std::collections::HashMap;
use std::io::{Seek, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
    workspace_root: PathBuf,
    resolve: Option<Resolve>,
}

#[derive(Deserialize)]
struct Resolve {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    id: String,
    deps: Vec<Edge>,
}

#[derive(Deserialize)]
struct Edge {
    name: String,
    pkg: String,
    dep_kinds: Vec<EdgeKind>,
}

#[derive(Deserialize)]
struct EdgeKind {
    kind: Option<String>,
}

#[derive(Deserialize)]
pub struct Package {
    pub id: String,
    pub name: String,
    pub version: String,
    pub manifest_path: PathBuf,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
pub struct Target {
    name: String,
    kind: Vec<String>,
    pub src_path: PathBuf,
    pub edition: String,
}

impl Target {
    pub fn crate_name(&self) -> String {
        self.name.replace('-', "_")
    }

    fn is_library(&self) -> bool {
        self.kind.iter().any(|kind| matches!(&**kind, "lib" | "rlib" | "dylib"))
    }
}

impl Package {
    pub fn library(&self) -> Option<&Target> {
        self.targets.iter().find(|target| target.is_library())
    }

    pub fn directory(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(Path::new("."))
    }
}

/// A line of `--message-format=json`.
#[derive(Deserialize)]
#[serde(tag = "reason", rename_all = "kebab-case")]
enum Message {
    CompilerArtifact {
        package_id: String,
        target: Target,
        profile: Profile,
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
    Diagnostic { target: Target, message: Diagnostic },
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

#[derive(Deserialize)]
struct Diagnostic {
    level: String,
    message: String,
    rendered: Option<String>,
    spans: Vec<Span>,
}

#[derive(Deserialize)]
struct Span {
    line_end: usize,
    is_primary: bool,
    expansion: Option<Box<Expansion>>,
}

#[derive(Deserialize)]
struct Expansion {
    span: Span,
}

impl Span {
    /// The line of an error, outside any macro expansion. It is the span's last line, since a call's span may begin with its whole call
    /// chain.
    fn line(&self) -> usize {
        self.expansion.as_ref().map_or(self.line_end, |outer| outer.span.line())
    }
}

/// A compiler error in the generated test.
pub struct CompileError {
    /// The line of the error, counted from 1.
    pub line: usize,
    pub message: String,
}

/// How a library was compiled.
#[derive(Default)]
pub struct Compiled {
    pub file: Option<PathBuf>,
    pub cfgs: Vec<String>,
    pub environment: Vec<(String, String)>,
}

/// The result of checking the package and its dependencies.
pub struct Build {
    /// How each library was compiled, by package id.
    pub libraries: HashMap<String, Compiled>,
    /// The error messages, if something did not compile.
    pub failure: Option<String>,
}

pub struct Project {
    metadata: Metadata,
    /// The index of the package that gets the test.
    package: usize,
    offline: bool,
}

fn cargo(subcommand: &str, manifest: Option<&Path>, offline: bool) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
    command.arg(subcommand).args(offline.then_some("--offline"));
    if let Some(manifest) = manifest {
        command.arg("--manifest-path").arg(manifest);
    }
    command
}

/// Runs a command that must succeed, and returns its output.
pub fn output_of(name: &str, command: &mut Command) -> Result<String, Error> {
    let output = command.output().map_err(|error| Error::command(name, error))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into()),
        false => Err(Error::command(name, String::from_utf8_lossy(&output.stderr))),
    }
}

fn metadata(manifest: &Path, offline: bool, arguments: &[&str]) -> Result<Metadata, Error> {
    let mut command = cargo("metadata", Some(manifest), offline);
    let text = output_of("cargo metadata", command.arg("--format-version=1").args(arguments))?;
    serde_json::from_str(&text).map_err(|error| Error::command("cargo metadata", error))
}

fn messages(output: &Output) -> impl Iterator<Item = Message> {
    let lines = output.stdout.split(|byte| *byte == b'\n');
    lines.filter_map(|line| serde_json::from_slice(line).ok())
}

/// The error text of a failed cargo command: the compiler's first three errors, followed by cargo's standard error. `None` on success.
fn failure(output: &Output) -> Option<String> {
    let errors = messages(output).filter_map(|message| match message {
        Message::Diagnostic { message, .. } if message.level == "error" => message.rendered,
        _ => None,
    });
    (!output.status.success()).then(|| errors.take(3).collect::<String>() + &String::from_utf8_lossy(&output.stderr))
}

impl Project {
    pub fn open(options: &Options, changes: &mut Changes) -> Result<Project, Error> {
        let offline = options.offline;
        let mut locate = cargo("locate-project", options.manifest_path.as_deref(), offline);
        let manifest = output_of("cargo locate-project", locate.arg("--message-format=plain"))?;
        let manifest = Path::new(manifest.trim_end());
        let workspace = metadata(manifest, offline, &["--no-deps"])?;
        let chosen = workspace.packages.iter().find(|package| match &options.package {
            Some(name) => package.name == *name,
            None => package.manifest_path == manifest,
        });
        let Some(chosen) = chosen else {
            let members = workspace.packages.into_iter().map(|package| package.name).collect();
            return Err(match options.package.clone() {
                Some(name) => Error::UnknownPackage { name, members },
                None => Error::VirtualManifest(members),
            });
        };
        changes.save(&workspace.workspace_root.join("Cargo.lock"))?;
        // Without the filter, cargo would download the dependencies of every platform.
        let version = output_of("cargo -vV", &mut cargo("-vV", None, false))?;
        let host = version.lines().find_map(|line| line.strip_prefix("host: "));
        let filter = host.map_or(Vec::new(), |host| vec!["--filter-platform", host]);
        let metadata = metadata(&chosen.manifest_path, offline, &filter)?;
        let package = metadata.packages.iter().position(|package| package.id == chosen.id);
        Ok(Project {
            package: package.ok_or_else(|| Error::command("cargo metadata", "it does not list the package"))?,
            metadata,
            offline,
        })
    }

    pub fn package(&self) -> &Package {
        &self.metadata.packages[self.package]
    }

    pub fn package_of(&self, id: &str) -> Option<&Package> {
        self.metadata.packages.iter().find(|package| package.id == id)
    }

    pub fn root(&self) -> &Path {
        &self.metadata.workspace_root
    }

    /// The crates that a test can name, apart from the package's own.
    pub fn dependencies(&self) -> impl Iterator<Item = (&str, &Package)> {
        self.dependencies_of(self.package(), true)
    }

    /// Direct dependencies, each with the name by which `package` refers to it.
    pub fn dependencies_of(&self, package: &Package, with_dev: bool) -> impl Iterator<Item = (&str, &Package)> {
        let mut nodes = self.metadata.resolve.iter().flat_map(|resolve| &resolve.nodes);
        let edges = nodes
            .find(|node| node.id == package.id)
            .into_iter()
            .flat_map(|node| &node.deps);
        let is_wanted = move |edge: &EdgeKind| edge.kind.as_ref().is_none_or(|kind| with_dev && kind == "dev");
        edges
            .filter(move |edge| edge.dep_kinds.iter().any(is_wanted))
            .filter_map(|edge| Some((&*edge.name, self.package_of(&edge.pkg)?)))
    }

    /// Chooses a name and a file for a new test target, such that neither exists yet.
    pub fn unused_test(&self, stem: &str) -> (String, PathBuf) {
        let (package, mut name, mut number) = (self.package(), format!("{stem}_concurrent"), 1);
        loop {
            let file = package.directory().join("tests").join(format!("{name}.rs"));
            if file.symlink_metadata().is_err() && package.targets.iter().all(|target| target.name != name) {
                return (name, file);
            }
            number += 1;
            name = format!("{stem}_concurrent_{number}");
        }
    }

    fn check(&self, arguments: &[&str]) -> Result<Output, Error> {
        let mut command = cargo("check", Some(&self.package().manifest_path), self.offline);
        command.args(["--quiet", "--message-format=json"]).args(arguments);
        command.output().map_err(|error| Error::command("cargo check", error))
    }

    /// Runs `cargo check` on everything that a test depends on. A compile failure is not an error yet, since it may be in another test.
    pub fn check_libraries(&self) -> Result<Build, Error> {
        let mut arguments = vec!["--tests", "--keep-going"];
        arguments.extend(self.package().library().map(|_| "--lib"));
        let output = self.check(&arguments)?;
        let mut libraries = HashMap::<_, Compiled>::new();
        let mut scripts = HashMap::new();
        for message in messages(&output) {
            match message {
                Message::CompilerArtifact {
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
                Message::BuildScriptExecuted {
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
        Ok(Build {
            libraries,
            failure: failure(&output),
        })
    }

    /// The compiler errors in the test target with this name. There are none if it compiles.
    pub fn check_test(&self, name: &str) -> Result<Vec<CompileError>, Error> {
        let output = self.check(&["--test", name])?;
        let errors = messages(&output).filter_map(|message| match message {
            Message::Diagnostic { target, message } if target.name == name && message.level == "error" => {
                Some(CompileError {
                    line: message.spans.iter().find(|span| span.is_primary)?.line(),
                    message: message.message.lines().next()?.into(),
                })
            }
            _ => None,
        });
        let errors: Vec<_> = errors.collect();
        match failure(&output) {
            Some(text) if errors.is_empty() => Err(Error::command("cargo check", text)),
            _ => Ok(errors),
        }
    }

    /// Formats source text in the package's style, if rustfmt is installed.
    pub fn format(&self, text: String) -> String {
        let formatted = || {
            let mut input = tempfile::tempfile().ok()?;
            input.write_all(text.as_bytes()).and_then(|()| input.rewind()).ok()?;
            let mut command = Command::new("rustfmt");
            command.args(["--edition", &self.package().targets.first()?.edition]);
            output_of("rustfmt", command.current_dir(self.package().directory()).stdin(input)).ok()
        };
        formatted().filter(|text| !text.is_empty()).unwrap_or(text)
    }
}
