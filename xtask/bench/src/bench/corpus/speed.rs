//! Converts CPU times between machines, since the results of the peers (the comparison tools) are stored and deadheat is measured later.
//!
//! Most of a peer's time goes into starting processes and threads. So the reference is one run of a program that only starts a
//! thread, under ThreadSanitizer.

use std::fs;
use std::process::Command;

use anyhow::Result;
use rayon::prelude::*;

use super::build::CorpusTestCommand;
use super::repeat::{self, TestRunTime};
use super::source;

const CALIBRATION_PROGRAM_SOURCE: &str = "#include <pthread.h>
void *work(void *argument) { return argument; }
int main(void) { pthread_t thread; return pthread_create(&thread, 0, work, 0) || pthread_join(thread, 0); }";
/// The CPU seconds that `CALIBRATION_PROGRAM_SOURCE` takes under ThreadSanitizer on the reference machine, to which all tables convert their times.
const REFERENCE_MACHINE_CPU_SECONDS: f64 = 0.025;
const CALIBRATION_RUNS: usize = 41;

/// The factor by which this machine needs more CPU time than the reference machine, measured while all its cores are busy.
pub fn measure_machine_slowdown() -> Result<f64> {
    let directory = tempfile::tempdir()?;
    fs::write(directory.path().join("start.c"), CALIBRATION_PROGRAM_SOURCE)?;
    source::run_and_capture_stdout(
        Command::new("clang-22")
            .args(["-fsanitize=thread", "start.c"])
            .current_dir(&directory),
    )?;
    let launch = CorpusTestCommand {
        command: vec![directory.path().join("a.out").to_string_lossy().into_owned()],
        environment: [("TSAN_OPTIONS".into(), "symbolize=0 atexit_sleep_ms=0".into())].into(),
    };
    let cpu = |_| Ok(repeat::run_test_once(&launch, TestRunTime::ASSUMED_IF_UNMEASURED, &|| false)?.cpu);
    let mut seconds = (0..CALIBRATION_RUNS)
        .into_par_iter()
        .map(cpu)
        .collect::<Result<Vec<f64>>>()?;
    seconds.sort_by(f64::total_cmp);
    Ok(seconds[CALIBRATION_RUNS / 2] / REFERENCE_MACHINE_CPU_SECONDS)
}
