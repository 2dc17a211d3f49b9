//! The real run of a test command, during which each instrumented program records how it was started.
//!
//! The programs run natively, so the command sees their real output, effects and speed. They are searched for bugs after the command has
//! ended. A program that may be a server or a client runs with detection instead, since its run may not be repeatable.

mod family;
mod invocation;
mod names;
pub mod preload;
mod snapshot;
mod uninstrumented;
mod watchdog;

pub use snapshot::InputSnapshot;
pub(super) use uninstrumented::belongs_to_project;

use crate::suite::native;
use crate::suite::test_case::SuiteTest;
use deadheat_confirm::run::tied;
use deadheat_confirm::{End, Harness, Program};
use deadheat_report::test_result::TestStatusReason;
use deadheat_wire::channel;
use deadheat_wire::invocation::{self as layout, RecordingDirHandleInRlimit};
use deadheat_wire::plan::{Mode, Plan, Policy};
use invocation::RecordedInvocation;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use watchdog::HungProgramWatchdog;

/// The time slice, in scheduling points, of a thread that runs with detection under the real test command. Its peers wait in real time.
const OBSERVED_RUN_TIME_SLICE: u32 = 10_000;

/// The temporary directory in which the programs of one test command record how they were started. It is removed with the last test that
/// needs it.
#[derive(Debug)]
pub struct CommandRecording {
    directory: tempfile::TempDir,
    /// An open descriptor of the directory, through which a program whose environment was cleared finds it.
    descriptor: File,
    _janitor: tied::Janitor,
}

/// What was recorded for one test while the user's test command ran natively, which decides how that test can be checked.
#[derive(Clone, Debug)]
pub enum RecordedTestRun {
    /// The program can be run again, with the standard input and the files in this snapshot.
    Repeatable(Arc<InputSnapshot>),
    /// The program ran with race detection during the real run of the command, which left these records.
    Observed(Arc<CommandRecording>, Vec<RaceCheckedProcess>),
    /// The program had one thread, and only started other programs or talked to them.
    SingleThreaded,
    /// The test is a script of a build system, which failed with this output.
    ScriptFailed(TestStatusReason, String),
    /// The test is the user's command, which failed.
    CommandFailed(TestStatusReason),
}

/// One process that ran with race detection during the real run of a test command.
#[derive(Clone, Debug)]
pub struct RaceCheckedProcess {
    /// The file with the records that the process wrote.
    pub record: PathBuf,
    /// The path of the process's executable at the time of the run.
    pub program: PathBuf,
}

/// The circumstances and the outcome of a test command's real run, which are needed to turn the programs that it started into tests.
#[derive(Clone, Copy, Debug)]
pub struct TestCommandContext<'a> {
    /// The command's working directory.
    pub directory: &'a Path,
    /// The directories of the project, apart from the command's working directory.
    pub project: &'a [PathBuf],
    /// The time after which a program that did not end was killed.
    pub limit: Duration,
    /// Whether the command passed, and so has accepted the exit status of each program.
    pub has_passed: bool,
    /// The directory for copies of the programs that the command has built and then deleted or rebuilt.
    pub programs: &'a Path,
    /// The device and inode of each of the command's own outputs. Any other output of a program is read by something inside the command.
    pub outputs: &'a [(u64, u64)],
    /// The rules by which a harness judges the command. None if they are unknown, as for a test that an external harness has launched.
    pub rules: Option<&'a Harness>,
}

impl RecordedTestRun {
    /// Whether a file has changed since the recorded run under the user's test command began.
    pub fn has_file_changed(&self, file: &Path) -> bool {
        matches!(self, RecordedTestRun::Repeatable(snapshot) if snapshot.has_file_changed(file))
    }
}

/// Marks `command` with this process's id and its descriptor of the recording `directory`, by which the command's programs find where to
/// record how they were started.
fn pass_recording_fd_via_rlimit<'c>(command: &'c mut Command, directory: &File) -> &'c mut Command {
    let mark = RecordingDirHandleInRlimit {
        tool: std::process::id(),
        descriptor: directory.as_raw_fd() as u32,
        invocation: 0,
    };
    tied::set_soft_rlimit_locks(command, mark.to_rlimit_value())
}

/// If this process runs under a recorded test command, makes the programs of `command` record their starts in the same directory. A process
/// that has restricted itself must do so, because its children cannot look at the tool's descriptors. The returned file must outlive the
/// command.
pub fn pass_recording_to_command(command: &mut Command) -> Option<File> {
    let directory = File::open(std::env::var_os(layout::RECORDING_DIR_ENV_VAR)?).ok()?;
    pass_recording_fd_via_rlimit(command, &directory);
    Some(directory)
}

impl CommandRecording {
    /// Creates the temporary directory in which programs record how they were started.
    pub fn new() -> io::Result<Arc<CommandRecording>> {
        let directory = tempfile::Builder::new().prefix("deadheat-command-").tempdir()?;
        let path = |name: &str| directory.path().join(name);
        let mode = Mode::Statements {
            granules: Vec::new(),
            lock_words: Vec::new(),
        };
        let mut plan = Plan::new(mode, Policy::Fifo);
        (plan.quantum, plan.record_schedule) = (OBSERVED_RUN_TIME_SLICE, false);
        plan.extension.second.is_observed = true;
        fs::create_dir(path(layout::FILE_COPIES_DIR_NAME))?;
        fs::create_dir(path(layout::INVOCATIONS_DIR_NAME))?;
        fs::write(path(layout::RECORD_HEADER_FILE_NAME), channel::MAGIC)?;
        fs::write(path(layout::PLAN_FILE_NAME), plan.encode())?;
        let descriptor = File::open(directory.path())?;
        let _janitor = tied::Janitor::of(directory.path());
        Ok(Arc::new(CommandRecording {
            directory,
            descriptor,
            _janitor,
        }))
    }

    /// Runs the command on the real file system, until it ends or `must_stop` returns true. An instrumented program that holds
    /// it up for longer than `limit` is killed.
    pub fn run_test_command(
        &self,
        command: &Program,
        [stdin, stdout, stderr]: [Stdio; 3],
        limit: Duration,
        must_stop: &dyn Fn() -> bool,
    ) -> io::Result<End> {
        let mut process = Command::new(&command.file);
        process
            .arg0(&command.name)
            .args(&command.args)
            .current_dir(&command.directory);
        process.env_clear().envs(command.environment.iter().cloned());
        process.env(
            layout::RECORDING_DIR_ENV_VAR,
            std::path::absolute(self.directory.path())?,
        );
        let known = command
            .environment
            .iter()
            .find(|(name, _)| name == preload::LD_PRELOAD_VARIABLE);
        process.env(
            preload::LD_PRELOAD_VARIABLE,
            preload::ld_preload_with_library(known.map(|(_, value)| &**value))?,
        );
        process.stdin(stdin).stdout(stdout).stderr(stderr);
        let child = tied::run_under_supervisor(pass_recording_fd_via_rlimit(&mut process, &self.descriptor)).spawn()?;
        let watchdog = HungProgramWatchdog::new(
            self.directory.path().join(layout::INVOCATIONS_DIR_NAME),
            child.id(),
            limit,
        );
        native::wait_or_kill(child, &|| {
            watchdog.kill_program_if_hung();
            must_stop()
        })
    }

    /// The tests of the command that has run: one for each distinct invocation, not yet split into test cases. They are sorted
    /// by name, so that a parallel command gives the same list each time.
    pub fn tests_from_invocations(
        self: &Arc<CommandRecording>,
        context: TestCommandContext<'_>,
    ) -> io::Result<Vec<SuiteTest>> {
        let mut invocations = Vec::new();
        for entry in fs::read_dir(self.directory.path().join(layout::INVOCATIONS_DIR_NAME))? {
            invocations.extend(RecordedInvocation::read_from_directory(entry?.path())?);
        }
        invocations.sort_by_key(|invocation| invocation.command.started);
        let mut tests = family::tests_for_invocations(self, &invocations, context)?;
        tests.extend(uninstrumented::list_uninstrumented_tests(
            self.directory.path(),
            context,
        )?);
        Ok(tests)
    }

    /// The path at which the recording keeps its copy of this version of a file. The copy may not exist.
    fn path_of_file_copy(&self, version: u64) -> PathBuf {
        self.directory
            .path()
            .join(layout::FILE_COPIES_DIR_NAME)
            .join(format!("{version:016x}"))
    }
}
