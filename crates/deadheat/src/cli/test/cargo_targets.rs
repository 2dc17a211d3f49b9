//! The test executables of a cargo workspace.
//!
//! Only cargo knows the directory, environment and arguments of each, so `cargo test` is run with a runner that records
//! its command and starts nothing.

use super::Place;
use super::cargo_runner::Runner;
use crate::cli::cargo::{build_tests, finished, of_cargo};
use crate::cli::refusal::Refusal;
use crate::driver::DriverError;
use crate::driver::rust::cargo::{Cargo, before_dashes, names, runner};
use clap::Args;
use deadheat_campaign::confirm::Program;
use deadheat_campaign::report::notice::SuiteNotice;
use deadheat_campaign::suite::discovery::Discovery;
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::ffi::OsString;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The runner's name as a command of `cargo deadheat`.
pub const RUNNER: &str = "record-test";

/// The options of `cargo test` that `deadheat test` accepts. `cargo deadheat test` accepts all of them.
#[derive(Debug, Args)]
#[command(next_help_heading = "Cargo options")]
pub struct Selection {
    /// Test this package
    #[arg(short, long, value_name = "SPEC")]
    package: Vec<String>,
    /// Test all packages of the workspace
    #[arg(long)]
    workspace: bool,
    /// With --workspace: leave out this package
    #[arg(long, value_name = "SPEC")]
    exclude: Vec<String>,
    /// Test the library only
    #[arg(long)]
    lib: bool,
    /// Test this integration test
    #[arg(long, value_name = "NAME")]
    test: Vec<String>,
    /// Activate these features
    #[arg(short = 'F', long, value_name = "FEATURES")]
    features: Vec<String>,
    /// Activate all features
    #[arg(long)]
    all_features: bool,
    /// Do not activate the default features
    #[arg(long)]
    no_default_features: bool,
    /// Build with the release profile
    #[arg(long)]
    release: bool,
    /// Any other argument for cargo test, such as --cargo-arg=--locked
    #[arg(long, value_name = "ARG", allow_hyphen_values = true)]
    cargo_arg: Vec<OsString>,
}

impl Selection {
    /// As arguments for cargo.
    pub fn words(&self) -> Vec<OsString> {
        let flags = [
            ("--workspace", self.workspace),
            ("--lib", self.lib),
            ("--all-features", self.all_features),
            ("--no-default-features", self.no_default_features),
            ("--release", self.release),
        ];
        let valued = [
            ("--package", &self.package),
            ("--exclude", &self.exclude),
            ("--test", &self.test),
            ("--features", &self.features),
        ];
        let mut words: Vec<OsString> = flags.iter().filter(|flag| flag.1).map(|flag| flag.0.into()).collect();
        for (option, values) in valued {
            words.extend(values.iter().map(|value| format!("{option}={value}").into()));
        }
        words.extend_from_slice(&self.cargo_arg);
        words
    }
}

/// One command that cargo would have run.
#[derive(Serialize, Deserialize)]
struct Recorded {
    package: String,
    file: OsString,
    arguments: Vec<OsString>,
    directory: OsString,
    environment: Vec<(OsString, OsString)>,
}

/// The runner. Its arguments are the log file, the executable and the executable's arguments.
pub fn record(arguments: &[OsString]) -> ExitCode {
    let append = || -> Result<(), Box<dyn Error>> {
        let [log, name, arguments @ ..] = arguments else {
            return Err(format!("`{RUNNER}` is an internal command of `cargo deadheat test`").into());
        };
        let program = Program::find(name, arguments.to_vec())?;
        let line = serde_json::to_string(&Recorded {
            package: std::env::var("CARGO_PKG_NAME").unwrap_or_default(),
            file: program.file.into(),
            arguments: program.args,
            directory: program.directory.into(),
            environment: program.environment,
        })?;
        Ok(writeln!(std::fs::File::options().append(true).open(log)?, "{line}")?)
    };
    append().map_or_else(|error| crate::cli::refusal::failed(&error), |()| ExitCode::SUCCESS)
}

/// Builds the tests of the workspace around `directory` and adds them. Continues with the workspace's store, or breaks with
/// cargo's status if it failed or was only asked to build.
pub fn discover(
    directory: &Path,
    arguments: &[OsString],
    discovery: &mut Discovery,
) -> Result<ControlFlow<ExitCode, PathBuf>, Refusal> {
    let mut in_workspace = || -> Result<_, Box<dyn Error>> {
        // Cargo and rustup read their configuration from the current directory. No other thread is running yet.
        let before = std::env::current_dir()?;
        std::env::set_current_dir(directory)?;
        let found = list(arguments, discovery);
        std::env::set_current_dir(before)?;
        found
    };
    in_workspace().map_err(|error| Refusal::Failed(error.to_string()))
}

/// The file in a store that has the directory and the arguments of its last cargo suite.
const BUILD: &str = "cargo-build.json";

/// Keeps what `verify` needs to build a suite again, if that is one cargo workspace.
pub fn remember_build(places: &[Place], store: &Path) {
    // Without the file, `verify` says if the program is unchanged.
    let _ = match places {
        [Place::Cargo(directory, arguments)] => std::fs::create_dir_all(store).and_then(|()| {
            let build = (directory.as_os_str(), before_dashes(arguments));
            std::fs::write(store.join(BUILD), serde_json::to_vec(&build)?)
        }),
        _ => std::fs::remove_file(store.join(BUILD)),
    };
}

/// Builds the tests of a store's last cargo suite again, if this program is one of them.
pub fn rebuild(store: &Path, program: &Path) -> Result<(), Refusal> {
    let build = std::fs::read(store.join(BUILD)).unwrap_or_default();
    let is_test = program.parent().is_some_and(|directory| directory.ends_with("deps"));
    let Some((directory, mut arguments)) = serde_json::from_slice::<(OsString, Vec<OsString>)>(&build)
        .ok()
        .filter(|_| is_test)
    else {
        return Ok(());
    };
    arguments.insert(0, "--no-run".into());
    match discover(directory.as_ref(), &arguments, &mut Discovery::default())? {
        ControlFlow::Break(status) if status != ExitCode::SUCCESS => Err(Refusal::Failed(
            "cargo could not build the tests, so nothing was verified".into(),
        )),
        _ => Ok(()),
    }
}

fn list(arguments: &[OsString], discovery: &mut Discovery) -> Result<ControlFlow<ExitCode, PathBuf>, Box<dyn Error>> {
    if names(before_dashes(arguments), "--doc") {
        let why = "--doc: rustdoc compiles documentation tests by itself; make one a test to hunt in it";
        return Err(DriverError::Refused(why.into()).into());
    }
    let cargo = Cargo::prepare(arguments)?;
    let for_tests = match build_tests(&cargo, arguments.to_vec())? {
        ControlFlow::Continue(arguments) => arguments,
        ControlFlow::Break(status) => return Ok(ControlFlow::Break(status)),
    };
    let log = tempfile::NamedTempFile::with_prefix("deadheat-test-")?;
    let words = [runner("cargo-deadheat")?, RUNNER.into(), log.path().into()];
    let mut command = cargo.command("test", &for_tests, Some(&words))?;
    // A backtrace reads all debug information in every run that panics, and reports have their own stacks.
    command.env("RUST_BACKTRACE", "0");
    let status = finished(command)?;
    if status != ExitCode::SUCCESS || names(before_dashes(arguments), "--no-run") {
        return Ok(ControlFlow::Break(of_cargo(status)));
    }
    let configured = Runner::configured(&cargo, &for_tests)?;
    for (package, mut program) in take_recorded(log.path())? {
        if let Some(runner) = &configured {
            program = as_started_by(runner, program, &words, log.path())?;
        }
        discovery.add_cargo_target(target_name(&package, &program.file), program);
    }
    if let Some(runner) = configured.filter(|runner| !runner.is_env()) {
        discovery.note(SuiteNotice::CargoRunner(runner.command()).into());
    }
    Ok(ControlFlow::Continue(cargo.store()))
}

/// Empties the log, and returns its commands with their packages.
fn take_recorded(log: &Path) -> Result<Vec<(String, Program)>, Box<dyn Error>> {
    let mut commands = Vec::new();
    for line in std::fs::read_to_string(log)?.lines() {
        let recorded: Recorded = serde_json::from_str(line)?;
        let program = Program {
            file: recorded.file.clone().into(),
            name: recorded.file,
            args: recorded.arguments,
            directory: recorded.directory.into(),
            environment: recorded.environment,
            stdin: Vec::new(),
            chosen: Default::default(),
        };
        commands.push((recorded.package, program));
    }
    std::fs::write(log, "")?;
    Ok(commands)
}

/// The command that the user's runner makes of cargo's.
fn as_started_by(runner: &Runner, test: Program, recorder: &[OsString], log: &Path) -> Result<Program, Box<dyn Error>> {
    let refusal = |why: String| {
        let (runner, variable) = (runner.command(), "CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUNNER");
        format!("cargo's runner `{runner}` {why}. To test without it, set {variable}=env")
    };
    let started = runner.start(&test, recorder);
    started.map_err(|error| refusal(format!("cannot be started: {error}")))?;
    let first = take_recorded(log)?.into_iter().next();
    let (_, mut program) = first.ok_or_else(|| refusal(format!("did not start {}", test.file.display())))?;
    // The stand-in is a shell script, and a shell may drop a variable such as `CARGO_BIN_EXE_my-tool`.
    let is_dropped = |name: &OsString| {
        name.as_encoded_bytes().contains(&b'-') && program.environment.iter().all(|(kept, _)| kept != name)
    };
    let dropped: Vec<_> = test
        .environment
        .into_iter()
        .filter(|(name, _)| is_dropped(name))
        .collect();
    program.environment.extend(dropped);
    Ok(program)
}

/// `PACKAGE` for a package's own crate and `PACKAGE::TARGET` for its other targets, as in cargo-nextest.
fn target_name(package: &str, executable: &Path) -> String {
    let file = executable.file_name().unwrap_or_default().to_string_lossy();
    match file.rsplit_once('-').map_or(&*file, |(name, _hash)| name) {
        name if name == package.replace('-', "_") => package.into(),
        name => format!("{package}::{name}"),
    }
}
