//! Finds tests by actually running a command: the one given with `--command`, or the test scripts of a build system.

use super::{Place, ResolvedSuiteOptions, TestOptions, cargo_shim, settings_for_test};
use crate::cli::project::BuiltProject;
use crate::cli::refusal::Refusal;
use crate::driver::private_build;
use deadheat_campaign::confirm::{End, Program};
use deadheat_campaign::input::shell_word;
use deadheat_campaign::report::Format;
use deadheat_campaign::session::test_suite::DEFAULT_RUN_TIMEOUT;
use deadheat_campaign::suite::discovery::{ScriptTestSettings, TestCommand, TestDiscovery};
use deadheat_campaign::suite::test_case::SuiteTest;
use deadheat_campaign::{HuntError, Options, store};
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::Ordering::Relaxed;

const SCRIPT_LAUNCHER_C_SOURCE: &str = include_str!("script_host.c");
const ADVICE_TO_REBUILD: &str = ".
  Remove the earlier build, and let the command build again: make clean && deadheat test --command 'make check'
  If the harness caches results, make it run the tests again";

const ADVICE_TO_PASS_COMMAND: &str = ".
  If another command runs the tests, name it with --command. That builds in your own directory";

/// Turns the shell command given with `--command` into a `Place` (a source of tests), with deadheat's compilers in its environment.
pub(super) fn test_source_for_command(command: &OsStr) -> Result<Place, Refusal> {
    let name = command.to_string_lossy().trim().to_owned();
    if name.is_empty() {
        return Err(Refusal::Usage(
            "--command is empty; name the command that runs the tests".into(),
        ));
    }
    let mut shell = program_with_full_env("/bin/sh".as_ref(), &["-c".into(), command.into()])?;
    // A harness often builds its tests first. A compiler of deadheat's that the user has named may have options.
    let is_ours = |name: &str| name != "PATH" && std::env::var(name).is_ok_and(|value| value.contains("deadheat"));
    for (name, value) in crate::driver::build_variables()
        .into_iter()
        .filter(|(name, _)| !is_ours(name))
    {
        shell.environment.retain(|(known, _)| known != name);
        shell.environment.push((name.into(), value));
    }
    Ok(Place::Command(name, shell))
}

/// The `Place` (source of tests) for a test command that deadheat has chosen for a private build, the copy of a project that deadheat
/// builds itself. `launcher` starts the command.
pub(super) fn test_source_in_private_build(
    launcher: &[OsString],
    words: &[OsString],
    directory: PathBuf,
) -> Result<Place, Refusal> {
    let quoted = words.iter().map(|word| shell_word(word.as_encoded_bytes()));
    let mut place = test_source_for_command(Vec::from_iter(quoted).join(" ").as_ref())?;
    if let Place::Command(_, command) = &mut place {
        (command.file, command.name) = (launcher[0].clone().into(), launcher[0].clone());
        (command.args, command.directory) = ([&launcher[1..], words].concat(), directory);
    }
    Ok(place)
}

/// Runs the test command of a private build (deadheat's own copy of the project) once, and returns the tests that the command has started.
/// The command's output goes to standard error.
pub fn run_and_list_tests(built: BuiltProject, store: &Path, options: &Options) -> Result<Vec<SuiteTest>, Refusal> {
    let BuiltProject::Command {
        launcher,
        words,
        directory,
    } = built
    else {
        return Ok(Vec::new());
    };
    let Place::Command(name, program) = test_source_in_private_build(&launcher, &words, directory)? else {
        return Ok(Vec::new());
    };
    let command = TestCommand {
        name,
        program,
        streams: [Stdio::null(), io::stderr().into(), Stdio::inherit()],
        is_launched: false,
        limit: options.limit.unwrap_or(DEFAULT_RUN_TIMEOUT),
    };
    let mut discovery = TestDiscovery::default();
    discovery
        .run_and_add_command(command, store, &|| options.interrupted.load(Relaxed))
        .map_err(command_recording_error)?;
    Ok(discovery.finish().tests)
}

/// Finds the program `name` and gives it this process's whole environment, since the program may itself build with deadheat.
pub(super) fn program_with_full_env(name: &OsStr, arguments: &[OsString]) -> Result<Program, Refusal> {
    let mut program = Program::find(name, arguments.to_vec()).map_err(HuntError::from)?;
    program.environment = std::env::vars_os().collect();
    Ok(program)
}

pub(super) fn command_recording_error(error: io::Error) -> Refusal {
    Refusal::Failed(format!("the test command cannot be run or recorded: {error}"))
}

impl TestOptions {
    /// Runs the user's test command, and adds the tests that it starts to `discovery`. The command's output goes to standard error if a
    /// machine-readable report goes to standard output.
    pub(super) fn discover_tests_of_command(
        &self,
        name: &str,
        shell: &Program,
        discovery: &mut TestDiscovery,
        prepared: &ResolvedSuiteOptions,
    ) -> Result<(), Refusal> {
        let options = &prepared.options;
        let is_reserved = self.output.format != Format::Human && self.output.output.is_none();
        let stdout = if is_reserved {
            io::stderr().into()
        } else {
            Stdio::inherit()
        };
        let store = self.runs.store.clone().unwrap_or_else(|| store::DIRECTORY.into());
        let mut program = shell.clone();
        if let Some(shim) = cargo_shim::install_cargo_shim(&store).map_err(command_recording_error)?
            && let Some((_, path)) = program.environment.iter_mut().find(|(name, _)| name == "PATH")
        {
            *path = [shim.as_os_str(), path].join(OsStr::new(":"));
        }
        let command = TestCommand {
            name: name.into(),
            program,
            streams: [Stdio::inherit(), stdout, Stdio::inherit()],
            is_launched: false,
            limit: prepared.longest_run_timeout(),
        };
        let added = discovery.run_and_add_command(command, &store, &|| options.interrupted.load(Relaxed));
        let (failure, advice) = match added.map_err(command_recording_error)? {
            _ if options.interrupted.load(Relaxed) => return Err(HuntError::Interrupted.into()),
            (_, true) => return Ok(()),
            (End::Exit(0), _) if private_build::original_path_of_copy(&shell.directory).is_some() => {
                ("", ADVICE_TO_PASS_COMMAND)
            }
            (End::Exit(0), _) => ("", ADVICE_TO_REBUILD),
            _ => ("failed, and ", ""),
        };
        Err(Refusal::Failed(format!(
            "`{name}` {failure}started no program that was built with deadheat, so nothing was tested{advice}"
        )))
    }

    /// Runs the selected tests that are scripts or have a wrapper, to discover the programs that they start.
    pub(super) fn discover_tests_in_scripts(
        &self,
        discovery: &mut TestDiscovery,
        store: &Path,
        project: &[PathBuf],
        prepared: &ResolvedSuiteOptions,
    ) -> Result<(), Refusal> {
        let host = self
            .hunts_whole_scripts
            .then(|| compile_script_launcher(store))
            .transpose();
        let host =
            host.map_err(|error| Refusal::Failed(format!("the program that starts scripts cannot be built: {error}")))?;
        let scripts = ScriptTestSettings {
            is_selected: &|test: &SuiteTest| {
                self.passes_name_and_label_filters(test) && !settings_for_test(test, prepared, self.completeness).skip
            },
            host: host.as_deref(),
            store,
            project,
            limit: &|test: &SuiteTest| {
                settings_for_test(test, prepared, self.completeness)
                    .limit
                    .unwrap_or(DEFAULT_RUN_TIMEOUT)
            },
            must_stop: &|| prepared.options.interrupted.load(Relaxed),
        };
        discovery.expand_script_tests(&scripts).map_err(command_recording_error)
    }
}

/// Builds the helper program that starts a script under deadheat's control. The program stays in the store, for replays.
fn compile_script_launcher(store: &Path) -> io::Result<PathBuf> {
    let directory = std::path::absolute(store)?.join("programs");
    std::fs::create_dir_all(&directory)?;
    let draft = tempfile::tempdir_in(&directory)?;
    std::fs::write(draft.path().join("script_host.c"), SCRIPT_LAUNCHER_C_SOURCE)?;
    let mut compiler = Command::new(std::env::current_exe()?);
    compiler.args([
        "cc",
        "-O1",
        "-ffile-compilation-dir=.",
        "script_host.c",
        "-o",
        "script_host",
    ]);
    let output = compiler.current_dir(draft.path()).stdin(Stdio::null()).output()?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).into_owned()));
    }
    let host = directory.join("script_host");
    std::fs::rename(draft.path().join("script_host"), &host)?;
    Ok(host)
}
