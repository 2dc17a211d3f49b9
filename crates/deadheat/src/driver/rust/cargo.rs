//! cargo with deadheat's compiler: the environment and the arguments under which it builds with sites.
//!
//! - A `--target` is named even if it is the host: cargo then keeps what it builds for itself (build scripts,
//!   procedural macros) apart from the program, and the wrapper knows one from the other by it.
//! - The build lies in a directory of its own, `target/deadheat`, so the ordinary build stays as it is.
//! - C and C++ that build scripts compile go through deadheat's drivers.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::command_line::TARGET;
use super::toolchain::Toolchain;
use super::own_name;
use crate::driver::error::DriverError;
use crate::driver::installation::Parts;
use crate::driver::private_build::{Needs, PrivateBuild};

const MANIFEST: &str = "--manifest-path";

/// A cargo that builds with deadheat.
#[derive(Clone, Debug)]
pub struct Cargo {
    program: PathBuf,
    target: PathBuf,
    metadata: Metadata,
    private: Option<PrivateBuild>,
}

impl Cargo {
    /// Finds cargo and the workspace, checks the toolchain, and makes the standard library's objects.
    pub fn prepare(arguments: &[OsString]) -> Result<Cargo, DriverError> {
        Parts::find()?;
        let toolchain = Toolchain::of(&super::toolchain::rustc()?)?;
        toolchain.check()?;
        toolchain.sites()?;
        super::prepare(&toolchain)?;
        Cargo::find(arguments)
    }

    /// Finds cargo and the workspace.
    pub fn find(arguments: &[OsString]) -> Result<Cargo, DriverError> {
        let program = program();
        let metadata = read_metadata(&program, arguments)?;
        let target = metadata.target_directory.join("deadheat");
        Ok(Cargo { program, target, metadata, private: None })
    }

    /// Makes all further commands build in a copy of the workspace, and returns the arguments that select the same packages
    /// there. They still run in the current directory, so that cargo reads the user's configuration. Other processes wait
    /// while the file is open.
    pub fn make_private(&mut self, arguments: &[OsString]) -> std::io::Result<(Vec<OsString>, std::fs::File)> {
        let own = before_dashes(arguments);
        let here = std::env::current_dir()?;
        let nearest = || here.ancestors().map(|above| above.join("Cargo.toml")).find(|file| file.is_file());
        let manifest = values(own, MANIFEST).last().map(PathBuf::from).or_else(nearest).unwrap_or_default();
        let package = here.join(manifest).with_file_name("").canonicalize()?;
        let (private, lock) = PrivateBuild::claim(&self.metadata.workspace_root, &self.target)?;
        // Cargo marks its directory as a cache only if it makes that itself.
        std::fs::write(self.target.join("CACHEDIR.TAG"), "Signature: 8a477f597d28d172789f06886806bc55\n")?;
        private.update(&Needs {
            is_incremental: true,
            ordinary_build: self.metadata.target_directory.canonicalize().ok(),
            ..Needs::default()
        })?;
        let is_manifest = |at: usize| at < own.len() && (names(&own[at..=at], MANIFEST) || at > 0 && own[at - 1] == MANIFEST);
        let others = (0..arguments.len()).filter(|at| !is_manifest(*at)).map(|at| arguments[at].clone());
        let copy = private.copy_of(&package).join("Cargo.toml");
        self.private = Some(private);
        Ok(([MANIFEST.into(), copy.into()].into_iter().chain(others).collect(), lock))
    }

    /// Keeps what the build has changed in the copy, such as `Cargo.lock`.
    pub fn settle(&self) -> std::io::Result<()> {
        self.private.as_ref().map_or(Ok(()), PrivateBuild::settle)
    }

    /// The targets of the workspace's packages.
    pub fn targets(&self) -> Vec<&Target> {
        self.metadata.packages.iter().flat_map(|package| &package.targets).collect()
    }

    fn command_in(&self, directory: &Path) -> Command {
        let mut command = match &self.private {
            Some(private) => private.command(&self.program),
            None => Command::new(&self.program),
        };
        command.env("CARGO_TARGET_DIR", directory).env("CARGO_BUILD_BUILD_DIR", directory);
        command
    }

    /// cargo with the user's compiler, in a build directory that is not the user's.
    pub fn native_command(&self) -> Command {
        self.command_in(&self.target.join("native"))
    }

    /// The directory of the instrumented build.
    pub fn target(&self) -> &Path {
        &self.target
    }

    /// Where findings of this workspace are kept.
    pub fn store(&self) -> PathBuf {
        self.target.join("store")
    }

    /// `cargo COMMAND` with deadheat as the compiler and, if there is one, as the runner of what is built.
    pub fn command(
        &self,
        name: &str,
        arguments: &[OsString],
        runner: Option<&[OsString]>,
    ) -> Result<Command, DriverError> {
        let mut command = self.command_in(&self.target);
        command.args(name.split(' '));
        if !names(before_dashes(arguments), "--target") {
            command.args(["--target", TARGET]);
        }
        let (own, programs) = arguments.split_at(before_dashes(arguments).len());
        command.args(own);
        if let Some(runner) = runner {
            self.set_runner(&mut command, own, runner);
        }
        command.args(programs);
        command.env("RUSTC_WRAPPER", own_name("deadheat-rustc")?);
        command.env_remove("RUSTC_WORKSPACE_WRAPPER");
        for (variable, driver) in [("CC", "deadheat-cc"), ("CXX", "deadheat-c++")] {
            let variable = format!("{variable}_{}", TARGET.replace('-', "_"));
            command.env(variable, own_name(driver)?);
        }
        Ok(command)
    }

    /// Replaces any runner of the user's. Cargo refuses to replace a string by a list, and splits a string at blanks. So
    /// in that case the words travel in variables, which `env` puts together again.
    fn set_runner(&self, command: &mut Command, arguments: &[OsString], runner: &[OsString]) {
        let list = runner_setting(runner);
        let probe = metadata(&self.program, arguments).arg("--config").arg(&list).output();
        if probe.is_ok_and(|probe| probe.status.success()) {
            command.arg("--config").arg(list);
            return;
        }
        let variables: Vec<String> = (0..runner.len()).map(|n| format!("DEADHEAT_RUNNER_{n}")).collect();
        let words: Vec<String> = variables.iter().map(|name| format!("\"${{{name}}}\"")).collect();
        command.envs(variables.iter().zip(runner)).arg("--config");
        command.arg(format!("target.{TARGET}.runner='env -S{}'", words.join(r"\_")));
    }
}

/// The variables with which another tool's calls of cargo build with deadheat, apart from the ordinary build.
pub fn variables() -> Result<Vec<(&'static str, OsString)>, DriverError> {
    let ordinary = PathBuf::from(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()));
    Ok(vec![
        ("RUSTC_WRAPPER", own_name("deadheat-rustc")?.into()),
        ("CARGO_BUILD_TARGET", TARGET.into()),
        ("CARGO_TARGET_DIR", ordinary.join("deadheat").into()),
    ])
}

/// The cargo that called us, else the one on the path.
pub fn program() -> PathBuf {
    std::env::var_os("CARGO").map_or_else(|| "cargo".into(), PathBuf::from)
}

/// The arguments that are cargo's, not the program's.
pub fn before_dashes(arguments: &[OsString]) -> &[OsString] {
    let end = arguments.iter().position(|a| a == "--").unwrap_or(arguments.len());
    &arguments[..end]
}

/// Whether an option is among the arguments, with its value joined or not.
pub fn names(arguments: &[OsString], option: &str) -> bool {
    arguments.iter().any(|argument| {
        let argument = argument.to_string_lossy();
        argument
            .strip_prefix(option)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('='))
    })
}

/// `cargo metadata` for the workspace and the configuration that the arguments name.
fn metadata(cargo: &Path, arguments: &[OsString]) -> Command {
    let mut command = Command::new(cargo);
    command.args(["metadata", "--no-deps", "--format-version", "1"]);
    for option in [MANIFEST, "--config"] {
        for value in values(before_dashes(arguments), option) {
            command.arg(option).arg(value);
        }
    }
    command
}

/// What cargo says about the workspace.
fn read_metadata(cargo: &Path, arguments: &[OsString]) -> Result<Metadata, DriverError> {
    let output = metadata(cargo, arguments).output().map_err(|source| DriverError::Start {
        program: cargo.to_owned(),
        source,
    })?;
    let found = serde_json::from_slice::<Metadata>(&output.stdout).ok();
    match found.filter(|_| output.status.success()) {
        Some(metadata) => Ok(metadata),
        None => Err(DriverError::Refused(
            String::from_utf8_lossy(&output.stderr)
                .trim()
                .trim_start_matches("error: ")
                .to_owned(),
        )),
    }
}

/// What is read of `cargo metadata`.
#[derive(Clone, Debug, serde::Deserialize)]
struct Metadata {
    target_directory: PathBuf,
    workspace_root: PathBuf,
    packages: Vec<Package>,
}

#[derive(Clone, Debug, serde::Deserialize)]
struct Package {
    targets: Vec<Target>,
}

/// A library, program, test, example or benchmark of a package.
#[derive(Clone, Debug, serde::Deserialize)]
pub struct Target {
    /// Its name.
    pub name: String,
    /// `bin`, `test`, `example`, `bench`, or the crate types of a library.
    pub kind: Vec<String>,
    /// Its first source file.
    pub src_path: PathBuf,
    /// Whether `cargo test` runs the examples in its documentation.
    pub doctest: bool,
}

/// The values of an option, joined or not.
fn values<'a>(arguments: &'a [OsString], option: &'a str) -> impl Iterator<Item = OsString> + 'a {
    arguments.iter().enumerate().filter_map(move |(n, argument)| {
        let text = argument.to_string_lossy();
        match text.strip_prefix(option)? {
            "" => arguments.get(n + 1).cloned(),
            rest => rest.strip_prefix('=').map(OsString::from),
        }
    })
}

/// Cargo's setting that names a runner; a list, since words may hold blanks.
fn runner_setting(words: &[OsString]) -> OsString {
    let quoted = |word: &OsString| serde_json::Value::from(word.to_string_lossy()).to_string();
    let list: Vec<String> = words.iter().map(quoted).collect();
    format!("target.{TARGET}.runner=[{}]", list.join(",")).into()
}

/// Whether the arguments choose what `cargo test` builds; else documentation tests would be among it, which
/// rustdoc compiles and links by itself.
pub fn chooses_tests(arguments: &[OsString]) -> bool {
    [
        "--lib",
        "--bin",
        "--bins",
        "--test",
        "--tests",
        "--example",
        "--examples",
        "--bench",
        "--benches",
        "--all-targets",
    ]
    .iter()
    .any(|option| names(before_dashes(arguments), option))
}

/// This program under one of its names, for runners.
pub fn runner(name: &'static str) -> Result<OsString, DriverError> {
    own_name(name).map(PathBuf::into_os_string)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ffi::OsStr;

    fn words(text: &str) -> Vec<OsString> {
        text.split_whitespace().map(OsString::from).collect()
    }

    #[test]
    fn options_are_cargos_only_before_the_dashes() {
        let all = words("--lib --manifest-path=a/Cargo.toml --config x=1 -- --target y");
        assert!(names(before_dashes(&all), "--lib") && !names(before_dashes(&all), "--target"));
        assert_eq!(
            values(before_dashes(&all), "--manifest-path").collect::<Vec<_>>(),
            ["a/Cargo.toml"]
        );
        assert_eq!(values(&all, "--config").collect::<Vec<_>>(), ["x=1"]);
        assert!(chooses_tests(&all) && !chooses_tests(&words("-p x -- --lib")));
    }

    #[test]
    fn a_runners_words_survive_blanks_and_quotes() {
        let setting = runner_setting(&[OsString::from("/a b/deadheat"), OsString::from("say \"x\"")]);
        let expected = r#"target.x86_64-unknown-linux-gnu.runner=["/a b/deadheat","say \"x\""]"#;
        assert_eq!(setting, OsStr::new(expected));
    }
}
