//! Runs the commands of a project's private build.

use super::{Kind, Project};
use crate::cli::refusal::Refusal;
use crate::driver::private_build::{PROJECT_BUILD, PrivateBuild};
use crate::driver::{self, installation};
use deadheat_campaign::confirm::user_cache::with_original_paths;
use deadheat_campaign::report::reading::printable;
use std::ffi::OsStr;
use std::io::{self, BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The C library's messages for the errors that a build gets when it writes to the project's read-only original files.
const REFUSED_WRITES: [&str; 2] = ["Read-only file system", "Permission denied"];

pub(super) struct Steps<'a> {
    pub project: &'a Project,
    pub private: PrivateBuild,
    /// The private copy of the project's sources.
    pub source: PathBuf,
    /// The build directory, in which the commands run.
    pub directory: PathBuf,
}

impl<'a> Steps<'a> {
    pub fn new(project: &'a Project, private: PrivateBuild) -> Steps<'a> {
        let source = private.copy_of(project.source());
        let directory = match project.kind {
            Kind::CMake | Kind::Meson => source.join(PROJECT_BUILD).join("build"),
            Kind::Make | Kind::Python => source.clone(),
        };
        Steps {
            project,
            private,
            source,
            directory,
        }
    }

    /// A command in the build directory, with deadheat's compilers.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Result<Command, Refusal> {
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
    pub fn run(&self, command: &mut Command) -> Result<(), Refusal> {
        self.run_or(command, "the build failed, so nothing was tested")
    }

    /// Runs a command that configures the build.
    pub fn configure(&self, command: &mut Command) -> Result<(), Refusal> {
        let options = match self.project.kind {
            Kind::CMake => "options for cmake go after `--`, as in `deadheat test -- -DNAME=ON`",
            Kind::Meson => "options for `meson setup` go after `--`, as in `deadheat test -- -Dname=true`",
            Kind::Make => "for another way to build it, use `deadheat test --command 'COMMAND'`",
            Kind::Python => "options for `pip install` go after `--`, as in `deadheat test -- --no-build-isolation`",
        };
        let program = command
            .get_args()
            .nth(self.private.launcher().len() - 1)
            .unwrap_or_default();
        let name = printable(&PathBuf::from(program).file_name().unwrap_or_default().to_string_lossy());
        self.run_or(command, &format!("`{name}` failed, so nothing was tested; {options}"))
    }

    /// Runs a command and returns its standard output, whatever its exit status.
    pub fn output(&self, command: &mut Command) -> Result<String, Refusal> {
        let output = command.output().map_err(not_started)?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs a command, and returns the message `failure` if it fails. The command's output goes to standard error, with the paths of copies
    /// replaced by those of the user's own files, so that nobody edits a copy.
    fn run_or(&self, command: &mut Command, failure: &str) -> Result<(), Refusal> {
        let (reader, writer) = io::pipe().map_err(not_started)?;
        command.stdout(writer.try_clone().map_err(not_started)?).stderr(writer);
        let mut child = command.spawn().map_err(not_started)?;
        // The command would keep the pipe open.
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let mut has_refused_write = false;
        for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
            let line = with_original_paths(String::from_utf8_lossy(&line));
            has_refused_write |= REFUSED_WRITES.iter().any(|text| line.contains(text));
            // A closed pipe must not end the build.
            let _ = writeln!(io::stderr(), "{line}");
        }
        let reason = match has_refused_write {
            true => ". The build runs in a copy, and may not write to the project or beside it",
            false => "",
        };
        match child.wait().map_err(not_started)?.success() {
            true => Ok(()),
            false => Err(Refusal::Failed(format!("{failure}{reason}"))),
        }
    }
}

fn not_started(error: io::Error) -> Refusal {
    Refusal::Failed(format!("a step of the build cannot be started: {error}"))
}
