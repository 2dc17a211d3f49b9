//! Builds a program with a data race, hunts in it and replays the finding, as a user would.

use deadheat_campaign::confirm::stage::in_place;
use deadheat_campaign::confirm::{Baseline, Program, Stage, StageOptions};
use deadheat_campaign::report::exit;
use std::path::Path;
use std::process::{Command, Stdio};

const RACY_PROGRAM: &str = "#include <pthread.h>
#include <stdlib.h>
static void *work(void *counter) { ++*(volatile int *)counter; return 0; }
int main(void) {
    pthread_t thread;
    int *counter = calloc(1, sizeof *counter);
    pthread_create(&thread, 0, work, counter);
    work(counter);
    return pthread_join(thread, 0);
}
";

/// Builds a racy program in this empty directory, proves its race and replays it. Returns what worked, or which step failed.
pub(super) fn run(directory: &Path) -> Result<String, String> {
    std::fs::write(directory.join("race.c"), RACY_PROGRAM).map_err(|error| error.to_string())?;
    run_deadheat_expecting_status(directory, &["cc", "-g", "-O1", "-pthread", "race.c", "-o", "race"], 0)?;
    run_deadheat_expecting_status(directory, &["hunt", "--fail-fast", "--", "./race"], exit::FOUND)?;
    run_deadheat_expecting_status(directory, &["replay", "F1"], exit::NOTHING)?;
    Ok("built, proven and replayed".into())
}

/// Checks whether one process can make many runs of the program that [`run`] has built. Returns a message for the user either way.
pub(super) fn in_place(directory: &Path) -> Result<String, String> {
    let mut program =
        Program::find(directory.join("race").as_os_str(), Vec::new()).map_err(|error| error.to_string())?;
    program.directory = directory.into();
    let stage = Stage::new(program, StageOptions::default()).map_err(|error| error.to_string())?;
    stage.serve_at_once();
    Baseline::take(stage.executor(), 1, false).map_err(|error| error.to_string())?;
    match in_place::why_worker_reuse_is_unavailable()
        .or((stage.runs_in_reused_worker() == 0).then_some("a worker could not make the run"))
    {
        Some(why) => Err(format!(
            "{why}, so each run is forked, and short runs take several times as long"
        )),
        None => Ok("one process makes many runs".into()),
    }
}

fn run_deadheat_expecting_status(directory: &Path, arguments: &[&str], expected: u8) -> Result<(), String> {
    let tool = std::env::current_exe().map_err(|error| error.to_string())?;
    let mut command = Command::new(tool);
    command.args(arguments).current_dir(directory).stdin(Stdio::null());
    let output = command.output().map_err(|error| error.to_string())?;
    if output.status.code() == Some(expected.into()) {
        return Ok(());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(format!(
        "`deadheat {}` ended with {}, not {expected}: {}",
        arguments[0],
        output.status,
        message.trim()
    ))
}
