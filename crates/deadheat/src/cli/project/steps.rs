//! Runs the commands that build a project with instrumentation, in a private copy of its sources.

use super::{ProjectBuildSystem, SourceProject};
use crate::cli::refusal::Refusal;
use crate::driver::private_build::{PROJECT_BUILD_DIR_NAME, PrivateBuild};
use crate::driver::{self, installation};
use deadheat_campaign::confirm::user_cache::with_original_paths;
use deadheat_campaign::report::reading::printable;
use std::ffi::OsStr;
use std::io::{self, BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The C library's messages for the errors that a build gets when it writes to the project's read-only original files.
const WRITE_DENIED_MESSAGES: [&str; 2] = ["Read-only file system", "Permission denied"];

pub(super) struct BuildCommandRunner<'a> {
    pub project: &'a SourceProject,
    pub private: PrivateBuild,
    /// The private copy of the project's sources.
    pub source: PathBuf,
    /// The build directory, in which the commands run.
    pub directory: PathBuf,
}

impl<'a> BuildCommandRunner<'a> {
    pub fn new(project: &'a SourceProject, private: PrivateBuild) -> BuildCommandRunner<'a> {
        let source = private.copy_of(project.source_directory());
        let directory = match project.kind {
            ProjectBuildSystem::CMake | ProjectBuildSystem::Meson => source.join(PROJECT_BUILD_DIR_NAME).join("build"),
            ProjectBuildSystem::Make | ProjectBuildSystem::Python => source.clone(),
        };
        BuildCommandRunner {
            project,
            private,
            source,
            directory,
        }
    }

    /// Creates a command that runs `program` in the build directory, with deadheat's compilers in its environment. Fails if the program is
    /// not installed.
    pub fn new_build_command(&self, program: impl AsRef<OsStr>) -> Result<Command, Refusal> {
        let program = program.as_ref();
        if installation::which(program).is_none() {
            let name = program.display();
            return Err(Refusal::Failed(format!(
                "this project needs `{name}`, which is not installed or not executable"
            )));
        }
        let mut command = self.private.command(program);
        command.envs(driver::build_variables()).stdin(Stdio::null());
        command.current_dir(&self.directory);
        Ok(command)
    }

    /// Runs a build command, and returns an error for the user if it fails.
    pub fn run_build_command(&self, command: &mut Command) -> Result<(), Refusal> {
        self.run_with_failure_message(command, "the build failed, so nothing was tested")
    }

    /// Runs a command that configures the build.
    pub fn run_configure_command(&self, command: &mut Command) -> Result<(), Refusal> {
        let options = match self.project.kind {
            ProjectBuildSystem::CMake => "options for cmake go after `--`, as in `deadheat test -- -DNAME=ON`",
            ProjectBuildSystem::Meson => {
                "options for `meson setup` go after `--`, as in `deadheat test -- -Dname=true`"
            }
            ProjectBuildSystem::Make => "for another way to build it, use `deadheat test --command 'COMMAND'`",
            ProjectBuildSystem::Python => {
                "options for `pip install` go after `--`, as in `deadheat test -- --no-build-isolation`"
            }
        };
        let program = command
            .get_args()
            .nth(self.private.build_step_command_prefix().len() - 1)
            .unwrap_or_default();
        let name = printable(&PathBuf::from(program).file_name().unwrap_or_default().to_string_lossy());
        self.run_with_failure_message(command, &format!("`{name}` failed, so nothing was tested; {options}"))
    }

    /// Runs a command and returns its standard output, whatever its exit status.
    pub fn capture_stdout(&self, command: &mut Command) -> Result<String, Refusal> {
        let output = command.output().map_err(spawn_failure_error)?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs a command, and returns the message `failure` if it fails. The command's output goes to standard error, with the paths of copies
    /// replaced by those of the user's own files, so that nobody edits a copy.
    fn run_with_failure_message(&self, command: &mut Command, failure: &str) -> Result<(), Refusal> {
        let (reader, writer) = io::pipe().map_err(spawn_failure_error)?;
        command
            .stdout(writer.try_clone().map_err(spawn_failure_error)?)
            .stderr(writer);
        let mut child = command.spawn().map_err(spawn_failure_error)?;
        // The command would keep the pipe open.
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let mut has_refused_write = false;
        for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
            let line = with_original_paths(String::from_utf8_lossy(&line));
            has_refused_write |= WRITE_DENIED_MESSAGES.iter().any(|text| line.contains(text));
            // A closed pipe must not end the build.
            let _ = writeln!(io::stderr(), "{line}");
        }
        let reason = match has_refused_write {
            true => ". The build runs in a copy, and may not write to the project or beside it",
            false => "",
        };
        match child.wait().map_err(spawn_failure_error)?.success() {
            true => Ok(()),
            false => Err(Refusal::Failed(format!("{failure}{reason}"))),
        }
    }
}

fn spawn_failure_error(error: io::Error) -> Refusal {
    Refusal::Failed(format!("a step of the build cannot be started: {error}"))
}
