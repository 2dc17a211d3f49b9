//! Converts CPU times between machines, since the results of the peers (the comparison tools) are stored and deadheat is measured later.
//!
//! Most of a peer's time goes into starting processes and threads. So the reference is one run of a program that only starts a
//! thread, under ThreadSanitizer.

use std::fs;
use std::process::Command;

use anyhow::Result;
use rayon::prelude::*;

use super::build::Launch;
use super::repeat::{self, Pace};
use super::source;

const PROGRAM: &str = "#include <pthread.h>
void *work(void *argument) { return argument; }
int main(void) { pthread_t thread; return pthread_create(&thread, 0, work, 0) || pthread_join(thread, 0); }";
/// The CPU seconds that `PROGRAM` takes under ThreadSanitizer on the reference machine, to which all tables convert their times.
const REFERENCE_SECONDS: f64 = 0.025;
const RUNS: usize = 41;

/// The factor by which this machine needs more CPU time than the reference machine, measured while all its cores are busy.
pub fn slowdown() -> Result<f64> {
    let directory = tempfile::tempdir()?;
    fs::write(directory.path().join("start.c"), PROGRAM)?;
    source::run(
        Command::new("clang-22")
            .args(["-fsanitize=thread", "start.c"])
            .current_dir(&directory),
    )?;
    let launch = Launch {
        command: vec![directory.path().join("a.out").to_string_lossy().into_owned()],
        environment: [("TSAN_OPTIONS".into(), "symbolize=0 atexit_sleep_ms=0".into())].into(),
    };
    let cpu = |_| Ok(repeat::run(&launch, Pace::UNKNOWN, &|| false)?.cpu);
    let mut seconds = (0..RUNS).into_par_iter().map(cpu).collect::<Result<Vec<f64>>>()?;
    seconds.sort_by(f64::total_cmp);
    Ok(seconds[RUNS / 2] / REFERENCE_SECONDS)
}
