//! The test executables of a cargo workspace.
//!
//! Only cargo knows the directory, environment and arguments of each, so `cargo test` is run with a runner that records
//! its command and starts nothing.

use super::cargo_runner::CargoTestRunner;
use super::{Place, doc_tests};
use crate::cli::cargo::{build_tests, finished, of_cargo};
use crate::cli::refusal::Refusal;
use crate::driver::rust::cargo::{self, Cargo, before_dashes, chooses_tests, names, runner};
use clap::Args;
use deadheat_campaign::confirm::{End, Program};
use deadheat_campaign::report::notice::SuiteNotice;
use deadheat_campaign::suite::discovery::TestDiscovery;
use deadheat_campaign::suite::test_case::SuiteTest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::error::Error;
use std::ffi::OsString;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The hidden subcommand of `cargo deadheat` that cargo uses as its test runner. It records each test's command instead of running it.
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
    pub fn cargo_arguments(&self) -> Vec<OsString> {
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
struct RecordedTestCommand {
    package: String,
    file: OsString,
    arguments: Vec<OsString>,
    directory: OsString,
    environment: Vec<(OsString, OsString)>,
}

/// Acts as cargo's test runner: appends the test's command to a log file instead of running it. The arguments are the log file, the
/// executable and the executable's arguments.
pub fn record(arguments: &[OsString]) -> ExitCode {
    let append = || -> Result<(), Box<dyn Error>> {
        let [log, name, arguments @ ..] = arguments else {
            return Err(format!("`{RUNNER}` is an internal command of `cargo deadheat test`").into());
        };
        let program = Program::find(name, arguments.to_vec())?;
        let line = serde_json::to_string(&RecordedTestCommand {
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

/// Builds the tests of the workspace around `directory` and adds them to `discovery`. Documentation tests run if `is_wanted` says so.
/// Returns `Continue` with the workspace's directory for findings, or `Break` with cargo's status if it failed or was only asked to build.
pub fn discover_workspace_tests(
    directory: &Path,
    arguments: &[OsString],
    discovery: &mut TestDiscovery,
    is_wanted: &dyn Fn(&SuiteTest) -> bool,
) -> Result<ControlFlow<ExitCode, PathBuf>, Refusal> {
    if names(before_dashes(arguments), "--doc") {
        let why = "--doc: rustdoc compiles documentation tests by itself; make one a test to hunt in it";
        return Err(Refusal::Failed(why.into()));
    }
    build_in_workspace_copy(directory, arguments, |cargo, arguments| {
        let programs = match build_and_list_executables(cargo, arguments, discovery)? {
            ControlFlow::Continue(programs) => programs,
            ControlFlow::Break(status) => return Ok(ControlFlow::Break(status)),
        };
        for (package, program) in programs {
            discovery.add_cargo_target(test_target_display_name(&package, &program.file), program);
        }
        let documentation = SuiteTest::new(
            doc_tests::DOC_TESTS_REPORT_NAME,
            Program::find(cargo::program().as_ref(), Vec::new())?,
        );
        if !chooses_tests(arguments)
            && is_wanted(&documentation)
            && let Some(output) = doc_tests::run_natively(cargo, arguments)?
        {
            let end = End::Exit(output.status.code().unwrap_or(1));
            discovery.add_test_if_native_run_failed(
                documentation,
                end,
                String::from_utf8_lossy(&output.stdout).into_owned(),
            );
        }
        Ok(ControlFlow::Continue(cargo.store()))
    })
}

/// Calls `build` with a cargo that builds a copy of the workspace around `directory`, and with the arguments for that copy.
fn build_in_workspace_copy<T>(
    directory: &Path,
    arguments: &[OsString],
    build: impl FnOnce(&Cargo, &[OsString]) -> Result<T, Box<dyn Error>>,
) -> Result<T, Refusal> {
    let in_workspace = || -> Result<T, Box<dyn Error>> {
        // Cargo and rustup read their configuration from the current directory. No other thread is running yet.
        let before = std::env::current_dir()?;
        std::env::set_current_dir(directory)?;
        let mut cargo = Cargo::prepare(arguments)?;
        let copied = cargo.make_private(arguments);
        let (arguments, _lock) =
            copied.map_err(|error| format!("the workspace cannot be copied for its build: {error}"))?;
        let result = build(&cargo, &arguments);
        cargo.settle()?;
        std::env::set_current_dir(before)?;
        result
    };
    in_workspace().map_err(|error| Refusal::Failed(error.to_string()))
}

/// The file in a store that has the directory and the arguments of its last cargo suite.
const LAST_CARGO_BUILD_FILE: &str = "cargo-build.json";

/// Saves the directory and cargo arguments of a suite in its store, so that `deadheat verify` can build it again. Only for a suite that is
/// one cargo workspace.
pub fn save_cargo_build_arguments(places: &[Place], store: &Path) {
    // Without the file, `verify` says if the program is unchanged.
    let _ = match places {
        [Place::Cargo(directory, arguments)] => std::fs::create_dir_all(store).and_then(|()| {
            let build = (directory.as_os_str(), before_dashes(arguments));
            std::fs::write(store.join(LAST_CARGO_BUILD_FILE), serde_json::to_vec(&build)?)
        }),
        _ => std::fs::remove_file(store.join(LAST_CARGO_BUILD_FILE)),
    };
}

/// Builds a program again if it is a test of the store's last cargo suite. Returns its new path if that has changed, as it does with the
/// package's dependencies.
pub fn rebuild_cargo_test(store: &Path, program: &Path) -> Result<Option<PathBuf>, Refusal> {
    let build = std::fs::read(store.join(LAST_CARGO_BUILD_FILE)).unwrap_or_default();
    let Ok((directory, arguments)) = serde_json::from_slice::<(OsString, Vec<OsString>)>(&build) else {
        return Ok(None);
    };
    build_in_workspace_copy(directory.as_ref(), &arguments, |cargo, arguments| {
        let name = crate_name(program);
        let is_built = cargo
            .target()
            .canonicalize()
            .is_ok_and(|target| program.starts_with(target));
        if !is_built || program.file_name().is_some_and(|file| *file == *name) {
            return Ok(None);
        }
        // Another selection of packages would have other features, so only the targets are narrowed.
        let own = cargo
            .targets()
            .into_iter()
            .filter(|target| target.name.replace('-', "_") == name);
        let selection = own.map(|target| match target.kind.first().map_or("", String::as_str) {
            kind @ ("bin" | "test" | "example" | "bench") => format!("--{kind}={}", target.name),
            _ => "--lib".into(),
        });
        let selection = BTreeSet::from_iter(selection.filter(|_| !chooses_tests(arguments)));
        let arguments = Vec::from_iter(arguments.iter().cloned().chain(selection.into_iter().map(Into::into)));
        let ControlFlow::Continue(built) =
            build_and_list_executables(cargo, &arguments, &mut TestDiscovery::default())?
        else {
            return Err("cargo could not build the test, so nothing was verified".into());
        };
        let alike = Vec::from_iter(
            built
                .into_iter()
                .map(|(_, new)| new.file)
                .filter(|new| crate_name(new) == name),
        );
        match &alike[..] {
            _ if alike.iter().any(|new| new == program) => Ok(None),
            [only] => Ok(Some(only.clone())),
            _ => Err(format!(
                "cargo no longer builds {}, so nothing was verified; name the new executable after `--`",
                program.display()
            )
            .into()),
        }
    })
}

/// The test executables of a workspace, each with the name of its package.
type CargoTestExecutables = Vec<(String, Program)>;

/// Builds the test executables, and returns the command with which cargo would run each. Returns `Break` with cargo's status if it failed
/// or was only asked to build.
fn build_and_list_executables(
    cargo: &Cargo,
    arguments: &[OsString],
    discovery: &mut TestDiscovery,
) -> Result<ControlFlow<ExitCode, CargoTestExecutables>, Box<dyn Error>> {
    let for_tests = match build_tests(cargo, arguments.to_vec())? {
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
    let mut programs = take_recorded_commands(log.path())?;
    if let Some(runner) = CargoTestRunner::find_configured_runner(cargo, &for_tests)? {
        for (_, program) in &mut programs {
            *program = command_started_by_runner(&runner, program.clone(), &words, log.path())?;
        }
        if !runner.is_plain_env_command() {
            discovery.add_notice(SuiteNotice::CargoRunner(runner.quoted_command_line()).into());
        }
    }
    Ok(ControlFlow::Continue(programs))
}

/// Reads the test commands that were recorded in the log file, each with its package, and empties the log.
fn take_recorded_commands(log: &Path) -> Result<CargoTestExecutables, Box<dyn Error>> {
    let mut commands = Vec::new();
    for line in std::fs::read_to_string(log)?.lines() {
        let recorded: RecordedTestCommand = serde_json::from_str(line)?;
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

/// The command, with its arguments and environment, that the user's configured cargo runner starts for this test executable.
fn command_started_by_runner(
    runner: &CargoTestRunner,
    test: Program,
    recorder: &[OsString],
    log: &Path,
) -> Result<Program, Box<dyn Error>> {
    let refusal = |why: String| {
        let (runner, variable) = (
            runner.quoted_command_line(),
            "CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUNNER",
        );
        format!("cargo's runner `{runner}` {why}. To test without it, set {variable}=env")
    };
    let started = runner.record_how_runner_starts_test(&test, recorder);
    started.map_err(|error| refusal(format!("cannot be started: {error}")))?;
    let first = take_recorded_commands(log)?.into_iter().next();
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

/// The crate name of a test executable: its file name without the hash that cargo appends.
fn crate_name(executable: &Path) -> String {
    let file = executable.file_name().unwrap_or_default().to_string_lossy();
    let is_hash = |(_, hash): &(&str, &str)| hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    file.rsplit_once('-')
        .filter(is_hash)
        .map_or(&*file, |(name, _)| name)
        .into()
}

/// The name of a test executable in reports: `PACKAGE` for a package's own crate and `PACKAGE::TARGET` for its other targets, as in
/// cargo-nextest.
fn test_target_display_name(package: &str, executable: &Path) -> String {
    match crate_name(executable) {
        name if name == package.replace('-', "_") => package.into(),
        name => format!("{package}::{name}"),
    }
}
