//! Repeats a test until it fails or has used a given CPU time. That is how the peers, the tools that deadheat is compared with, search.
//!
//! A run that hangs is charged the CPU time of a normal run, so no peer pays for a test runner's timeout.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process_group, pidfd_open};
use serde::{Deserialize, Serialize};
use wait4::Wait4;

use super::build::CorpusTestCommand;

/// A run counts as hanging once it takes this many times as long as the unmutated test, plus `HANG_WALL_MARGIN_SECONDS` or `HANG_CPU_MARGIN_SECONDS`.
const HANG_SLOWDOWN_FACTOR: f64 = 20.0;
const HANG_WALL_MARGIN_SECONDS: f64 = 3.0;
const HANG_CPU_MARGIN_SECONDS: f64 = 1.0;
const HANG_CHECK_INTERVAL: Duration = Duration::from_millis(15);
/// The maximum number of runs of a mostly sleeping test that are made at the same time.
const MAX_CONCURRENT_RUNS: f64 = 48.0;

/// The wall-clock and CPU seconds of one run of the unmutated test.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct TestRunTime {
    pub wall: f64,
    pub cpu: f64,
}

impl TestRunTime {
    /// The assumed run time of a test that has not been measured. The time limits after which such a test counts as hanging are derived
    /// from it.
    pub const ASSUMED_IF_UNMEASURED: TestRunTime = TestRunTime { wall: 0.5, cpu: 0.5 };

    /// Measures a test in three runs, and returns the shortest wall time and the median CPU time.
    pub fn measure_in_three_runs(launch: &CorpusTestCommand) -> Result<TestRunTime> {
        let (mut wall, mut cpus) = (f64::MAX, [0.0; 3]);
        for cpu in &mut cpus {
            let start = Instant::now();
            *cpu = run_test_once(launch, TestRunTime::ASSUMED_IF_UNMEASURED, &|| false)?.cpu;
            wall = wall.min(start.elapsed().as_secs_f64());
        }
        cpus.sort_by(f64::total_cmp);
        Ok(TestRunTime {
            wall: round_up_to_four_decimals(wall),
            cpu: round_up_to_four_decimals(cpus[1]),
        })
    }
}

/// Rounds seconds up to four decimal places, the precision with which the benchmark stores its measurements.
pub fn round_up_to_four_decimals(seconds: f64) -> f64 {
    (seconds * 1e4).ceil() / 1e4
}

/// The totals of repeated runs of one test.
#[derive(Clone, Copy, Debug, Default)]
pub struct RepeatedRunTotals {
    pub runs: u32,
    pub failures: u32,
    /// The CPU seconds of all runs of the series.
    pub cpu: f64,
}

/// Runs a test repeatedly until `is_finished` accepts the totals so far. If the test mostly sleeps, the runs after the first are made
/// concurrently.
pub fn repeat_test_until(
    launch: &CorpusTestCommand,
    pace: TestRunTime,
    is_finished: impl Fn(RepeatedRunTotals) -> bool + Sync,
) -> Result<RepeatedRunTotals> {
    let series = Mutex::new(RepeatedRunTotals::default());
    let current = || series.lock().expect("no thread panics with the lock");
    let is_over = || is_finished(*current());
    let run_once = || -> Result<()> {
        let run = run_test_once(launch, pace, &is_over)?;
        let mut series = current();
        if !is_finished(*series) {
            series.runs += 1;
            series.failures += u32::from(run.has_failed);
            series.cpu += run.cpu;
        }
        Ok(())
    };
    let lane = || -> Result<()> {
        while !is_over() {
            run_once()?;
        }
        Ok(())
    };
    run_once()?;
    std::thread::scope(|scope| {
        // Other work may have doubled the wall time of the pace.
        let width = (pace.wall / pace.cpu / 2.0).clamp(1.0, MAX_CONCURRENT_RUNS) as usize;
        let lanes: Vec<_> = (0..width).map(|_| scope.spawn(lane)).collect();
        lanes
            .into_iter()
            .try_for_each(|lane| lane.join().map_err(|_| anyhow!("a thread has panicked"))?)
    })?;
    Ok(*current())
}

/// The result of one run of a test that has ended or was killed.
pub struct SingleRunResult {
    pub has_failed: bool,
    pub cpu: f64,
}

/// Runs a test once, in a directory of its own, with nothing of this process's environment.
pub fn run_test_once(
    launch: &CorpusTestCommand,
    pace: TestRunTime,
    is_unwanted: &dyn Fn() -> bool,
) -> Result<SingleRunResult> {
    let directory = tempfile::tempdir_in("/dev/shm")?;
    let mut command = Command::new(&launch.command[0]);
    command.args(&launch.command[1..]).env_clear().envs(&launch.environment);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let child = command.current_dir(&directory).process_group(0).spawn()?;
    let has_ended = wait_for_exit_unless_hung(
        &child,
        pace,
        launch.environment.contains_key("TSAN_OPTIONS"),
        is_unwanted,
    );
    // The group also holds whatever the test has started and left behind.
    let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
    let end = child.wait4()?;
    let cpu = (end.rusage.utime + end.rusage.stime).as_secs_f64();
    Ok(SingleRunResult {
        has_failed: !end.status.success(),
        cpu: if has_ended? { cpu } else { pace.cpu },
    })
}

/// Waits for a process to end. Returns false if it hangs or is no longer wanted.
fn wait_for_exit_unless_hung(
    child: &Child,
    pace: TestRunTime,
    has_tsan: bool,
    is_unwanted: &dyn Fn() -> bool,
) -> Result<bool> {
    let (start, process) = (Instant::now(), pidfd_open(Pid::from_child(child), PidfdFlags::empty())?);
    let (directory, interval) = (
        Path::new("/proc").join(child.id().to_string()),
        Timespec::try_from(HANG_CHECK_INTERVAL)?,
    );
    let mut blocked_before = None;
    while poll(&mut [PollFd::new(&process, PollFlags::IN)], Some(&interval))? == 0 {
        let wall = start.elapsed().as_secs_f64();
        let is_late = wall > 2.0 * pace.wall;
        let blocked = is_late
            .then(|| schedstats_if_all_blocked(&directory, has_tsan))
            .flatten();
        let spins = is_late
            && process_cpu_seconds(&directory).unwrap_or(0.0)
                > HANG_SLOWDOWN_FACTOR * pace.cpu + HANG_CPU_MARGIN_SECONDS;
        let is_deadlocked = blocked.is_some() && blocked == blocked_before;
        if is_deadlocked || spins || wall > HANG_SLOWDOWN_FACTOR * pace.wall + HANG_WALL_MARGIN_SECONDS || is_unwanted()
        {
            return Ok(false);
        }
        blocked_before = blocked;
    }
    Ok(true)
}

fn process_cpu_seconds(process: &Path) -> Option<f64> {
    let stat = fs::read_to_string(process.join("stat")).ok()?;
    let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    Some(times.filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / 100.0)
}

/// The kernel's `schedstat` of each thread, if all threads wait without a timeout. If two such samples are equal, no thread ran in between.
/// With `has_tsan`, one thread may sleep, since ThreadSanitizer has one of its own that sleeps in a loop.
fn schedstats_if_all_blocked(process: &Path, has_tsan: bool) -> Option<Vec<String>> {
    let (mut statistics, mut may_sleep) = (Vec::new(), has_tsan);
    for thread in fs::read_dir(process.join("task")).ok()? {
        let thread = thread.ok()?.path();
        match ThreadBlockingState::from_proc_syscall_line(&fs::read_to_string(thread.join("syscall")).ok()?) {
            ThreadBlockingState::Forever => statistics.push(fs::read_to_string(thread.join("schedstat")).ok()?),
            ThreadBlockingState::Asleep if may_sleep => may_sleep = false,
            ThreadBlockingState::Asleep | ThreadBlockingState::No => return None,
        }
    }
    Some(statistics)
}

/// Whether a thread is blocked without a timeout, sleeping, or neither, judging by its current system call.
#[derive(Debug, PartialEq, Eq)]
enum ThreadBlockingState {
    /// The thread waits without a timeout, so only another thread can wake it.
    Forever,
    Asleep,
    No,
}

impl ThreadBlockingState {
    /// Reads a line of `/proc/PID/task/TID/syscall` on x86-64: the call's number and its arguments.
    fn from_proc_syscall_line(line: &str) -> ThreadBlockingState {
        let is_infinite = |timeout: &str| timeout.ends_with("ffffffff");
        match line.split(' ').collect::<Vec<_>>()[..] {
            // futex; pause and rt_sigsuspend
            ["202", _, _, _, "0x0", ..] | ["34" | "130", ..] => ThreadBlockingState::Forever,
            // epoll_wait and epoll_pwait; poll
            ["232" | "281", _, _, _, timeout, ..] | ["7", _, _, timeout, ..] if is_infinite(timeout) => {
                ThreadBlockingState::Forever
            }
            // nanosleep and clock_nanosleep
            ["35" | "230", ..] => ThreadBlockingState::Asleep,
            _ => ThreadBlockingState::No,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wait_without_a_timeout_lasts_forever() {
        let lines = [
            (
                "202 0x5591 0x189 0x0 0x0 0x0 0xffffffff 0x7ffc 0x7f3a",
                ThreadBlockingState::Forever,
            ),
            (
                "202 0x5591 0x189 0x0 0x7ffc10 0x0 0xffffffff 0x7ffc 0x7f3a",
                ThreadBlockingState::No,
            ),
            (
                "281 0x3 0x7ffc 0x400 0xffffffff 0x0 0x8 0x7ffc 0x7f3a",
                ThreadBlockingState::Forever,
            ),
            (
                "281 0x3 0x7ffc 0x400 0x64 0x0 0x8 0x7ffc 0x7f3a",
                ThreadBlockingState::No,
            ),
            (
                "230 0x0 0x0 0x7ffc 0x0 0x0 0x0 0x7ffc 0x7f3a",
                ThreadBlockingState::Asleep,
            ),
            ("running", ThreadBlockingState::No),
        ];
        for (line, expected) in lines {
            assert_eq!(ThreadBlockingState::from_proc_syscall_line(line), expected, "{line}");
        }
    }

    #[test]
    fn a_series_counts_runs_and_failures_until_it_is_finished() {
        for (script, failures) in [("exit 0", 0), ("exit 66", 4), ("kill -SEGV $$", 4)] {
            let launch = CorpusTestCommand {
                command: ["/bin/sh", "-c", script].map(String::from).into(),
                environment: Default::default(),
            };
            let overlapping = TestRunTime { wall: 30.0, cpu: 10.0 };
            let series = repeat_test_until(&launch, overlapping, |series| series.runs == 4).unwrap();
            assert_eq!((series.runs, series.failures), (4, failures), "{script}");
        }
    }
}
