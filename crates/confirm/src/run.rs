//! A run that took place, or why none did.

pub(crate) mod asleep;
pub mod client;
pub(crate) mod command;
pub mod comparison;
pub(crate) mod fresh_overlays;
pub mod harness;
pub mod isolation;
pub(crate) mod launch;
pub mod mapped;
pub(crate) mod network;
pub mod oracle;
pub(crate) mod output;
pub mod per_file;
pub mod plans;
pub mod pool;
pub(crate) mod prepared;
pub(crate) mod processes;
pub mod program;
pub mod read_only;
pub mod records;
pub mod restored;
pub mod scenario;
pub(crate) mod scratch;
pub(crate) mod server;
pub mod tied;
pub mod user_cache;
pub mod variables;
pub(crate) mod watch;
pub(crate) mod worker;
pub(crate) mod working_copy;

use crate::run::client::ClientEnd;
use crate::run::harness::Judgement;
use crate::run::output::Output;
use crate::run::records::Records;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

/// Why no run can be started at all.
#[derive(Debug, thiserror::Error)]
pub enum StageError {
    /// No place for plans and records.
    #[error("no space for plans and records: {0}{hint}", hint = way_out(.0))]
    Scratch(io::Error),
}

/// Why one run gave nothing to judge.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The program could not be started.
    #[error("the program cannot be started: {0}{hint}", hint = way_out(.0))]
    Start(io::Error),
    /// `--setup` failed.
    #[error("the setup command failed: `{0}`")]
    Setup(String),
    /// `--with` failed.
    #[error("the client cannot be started: {0}{hint}", hint = way_out(.0))]
    Client(io::Error),
    /// `--check` failed to run.
    #[error("the check cannot be run: {0}{hint}", hint = way_out(.0))]
    Check(io::Error),
    /// The program was never ready for its client.
    #[error(
        "the program was not ready for its client ({0}); check what is waited for: --ready port:N, file:PATH or line:TEXT (a line must be flushed; without --ready any socket that listens), or wait longer: --timeout DURATION"
    )]
    NotReady(String),
    /// Files for the run could not be made.
    #[error("no space for a run's files: {0}{hint}", hint = way_out(.0))]
    Files(io::Error),
    /// The input changes a file that runs share.
    #[error("the input changes `{}`, but runs share that file, because they are not isolated (see the notes)", .0.display())]
    NotOwnFile(PathBuf),
    /// Files that one run left behind change how further runs end.
    #[error(
        "a run ended unusually ({}), and baseline runs no longer end as before; runs share `{}`, so restore it, and reset it before each run: --setup CMD",
        .end.escape_debug(),
        .file.escape_debug()
    )]
    SharedFileChanged {
        /// The first that was changed.
        file: String,
        /// How the run ended.
        end: String,
    },
    /// The runtime never took control.
    #[error(
        "the program ran, but deadheat's runtime was not in it ({0}); it must be built and linked with `deadheat cc` or `deadheat c++`"
    )]
    NoRuntime(String),
    /// The run reached the limit of its account, and has no result.
    #[error("a run was cut at the limit of its cost")]
    Cut(Box<Run>),
    /// The checking mode of runs in place has found a fault.
    #[error("a run in place differs from one in a fresh process in {0}")]
    InPlace(String),
    /// The runtime refused.
    #[error("deadheat's runtime could not control the program: {0}")]
    Refused(String),
}

/// What to do about a limit that an error comes from.
fn way_out(error: &io::Error) -> &'static str {
    match error.raw_os_error() {
        Some(libc::EMFILE) => "; raise the limit on open files (ulimit -n), or use fewer jobs: -j 1",
        Some(libc::ENFILE) => "; the machine has too many files open",
        Some(libc::EAGAIN) => "; raise the limit on processes (ulimit -u), or use fewer jobs: -j 1",
        Some(libc::ENOMEM) => "; there is too little memory",
        Some(libc::ENOSPC | libc::EDQUOT) => "; free some space, or name another place: TMPDIR=DIRECTORY",
        _ => "",
    }
}

/// The used parts of a symbolic trace. The default is empty.
#[derive(Clone, Debug, Default)]
pub struct TraceBytes(pub(crate) Option<std::sync::Arc<memmap2::MmapMut>>);

impl std::ops::Deref for TraceBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.0.as_deref().map_or(&[], |bytes| bytes)
    }
}

/// One run that took place.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// What the runtime wrote.
    pub records: Records,
    /// How the process ended.
    pub end: End,
    /// What it wrote to standard output.
    pub stdout: Output,
    /// What it wrote to standard error.
    pub stderr: Output,
    /// Wall-clock time.
    pub elapsed: Duration,
    /// The symbolic trace, if the plan asked for one.
    pub trace: Option<TraceBytes>,
    /// How the client ended, if there was one.
    pub client: Option<ClientEnd>,
    /// What an oracle has against it.
    pub objection: Option<String>,
    /// What the test's harness says, if it has rules that could decide against the exit status.
    pub judgement: Option<Judgement>,
    /// The run was killed, or it was stopped or cut after far longer than the runs that ended.
    pub is_overdue: bool,
}

impl Run {
    /// Whether the kernel or another process has killed the program, as happens to one that uses up the memory.
    pub fn was_killed(&self) -> bool {
        self.end == End::Stopped(StopReason::Killed)
    }

    /// Whether it did not exit with status 0, and the test's harness passes or skips it all the same.
    pub fn is_excused(&self) -> bool {
        self.end != End::Exit(0) && matches!(self.judgement, Some(Judgement::Passed | Judgement::Skipped))
    }
}

/// How a process ended, as its parent saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// With a status.
    Exit(i32),
    /// By a signal.
    Signal(i32),
    /// It was stopped, which says nothing of the program.
    Stopped(StopReason),
}

impl Default for End {
    fn default() -> End {
        End::Exit(0)
    }
}

impl End {
    /// How a process ended that was stopped for this reason, if for any.
    pub(crate) fn of(status: ExitStatus, stopped: Option<StopReason>) -> End {
        match (stopped, status.code(), status.signal()) {
            (Some(reason), ..) => End::Stopped(reason),
            (_, Some(code), _) => End::Exit(code),
            (_, _, Some(libc::SIGKILL)) => End::Stopped(StopReason::Killed),
            (_, _, signal) => End::Signal(signal.unwrap_or(0)),
        }
    }
}

/// Why a run was stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The wall-clock limit.
    TimeLimit,
    /// The user's interrupt.
    Interrupted,
    /// Someone else killed it.
    Killed,
    /// All its threads waited for one another, as it seems; only of a run without a plan.
    Asleep,
}
