//! The progress of a test suite on standard error: a bar on a terminal, and otherwise a line from time to time.

use deadheat_planner::Cost;
use deadheat_planner::price::{COST_PER_SEC, TEST_BUDGET};
use deadheat_report::stats::Price;
use deadheat_report::words::count;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::collections::BTreeSet;
use std::io::{IsTerminal, Write};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The time between two progress lines when standard error is not a terminal.
const PROGRESS_LOG_INTERVAL: Duration = Duration::from_secs(25);

#[derive(Debug, Default)]
struct SuiteProgressState {
    tests: usize,
    done: usize,
    running: Vec<String>,
    findings: BTreeSet<String>,
    shared_budget: Cost,
    /// The part of the suite's default budget that follows from the first runs of the tests so far.
    budget_from_first_runs: Cost,
    spent: Cost,
}

impl SuiteProgressState {
    fn default_budget_usage(&self) -> Option<Price> {
        let seconds = |cost: Cost| cost as f64 / COST_PER_SEC as f64;
        (self.budget_from_first_runs > 0).then(|| Price {
            seconds: seconds(self.shared_budget + self.budget_from_first_runs),
            spent_seconds: seconds(self.spent),
        })
    }

    /// The progress of the suite, short enough to fit beside the bar on a terminal of 80 columns.
    fn short_status_line(&self) -> String {
        let tests = count(self.tests as u64, "test");
        let findings = count(self.findings.len() as u64, "finding");
        format!("{} of {tests} done, {findings}", self.done)
    }

    /// The progress line that is printed when standard error is not a terminal. It names the running tests, since one of them may be why
    /// nothing else changes.
    fn progress_log_line(&self, elapsed: Duration) -> String {
        let running = deadheat_report::reading::printable(&self.running.join(", "));
        let label = if running.is_empty() { "" } else { "; running " };
        format!(
            "deadheat: after {} s, {}{label}{running}\n",
            elapsed.as_secs(),
            self.short_status_line()
        )
    }
}

fn lock_ignoring_poison(state: &Mutex<SuiteProgressState>) -> MutexGuard<'_, SuiteProgressState> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Shows the progress of a suite: as a bar on a terminal, or as occasional lines in a log.
#[derive(Debug)]
pub struct SuiteProgress {
    bar: ProgressBar,
    state: Arc<Mutex<SuiteProgressState>>,
    may_log: bool,
    /// The thread that prints the periodic progress lines ends when this sender is dropped.
    _logging: Sender<()>,
}

impl SuiteProgress {
    /// Creates the progress display for this many tests. `pool` is the part of the suite's default budget that all tests share. If standard
    /// error is not a terminal, progress lines are printed only with `may_log`.
    pub fn new(tests: usize, pool: Cost, quiet: bool, may_log: bool) -> SuiteProgress {
        let is_terminal = std::io::stderr().is_terminal();
        let target = match is_terminal && !quiet {
            true => ProgressDrawTarget::stderr(),
            false => ProgressDrawTarget::hidden(),
        };
        let bar = ProgressBar::with_draw_target(Some(tests as u64), target);
        if let Ok(style) = ProgressStyle::with_template("{elapsed:>3} [{bar:8}] {wide_msg}") {
            bar.set_style(style.progress_chars("=> "));
        }
        bar.enable_steady_tick(Duration::from_millis(200));
        let state = Arc::new(Mutex::new(SuiteProgressState {
            tests,
            shared_budget: pool,
            ..SuiteProgressState::default()
        }));
        let (_logging, ended) = channel();
        if may_log && !is_terminal {
            let (state, begun) = (state.clone(), Instant::now());
            // A suite can do without its progress lines, and a closed pipe must not end it.
            let _ = std::thread::Builder::new().spawn(move || {
                while ended.recv_timeout(PROGRESS_LOG_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let line = lock_ignoring_poison(&state).progress_log_line(begun.elapsed());
                    let _ = std::io::stderr().write_all(line.as_bytes());
                }
            });
        }
        SuiteProgress {
            bar,
            state,
            may_log,
            _logging,
        }
    }

    /// Shows a test as running.
    pub fn on_test_started(&self, test: &str) {
        self.update_and_redraw(|state| state.running.push(test.into()));
    }

    /// Adds the cost of a test's first run to the work spent, and raises the suite's default budget by what that test is allowed. Only for
    /// tests that run under the default budget.
    pub fn record_first_run_cost(&self, cost: Cost, is_threaded: bool) {
        self.update_and_redraw(|state| {
            state.budget_from_first_runs += 2 * cost + if is_threaded { TEST_BUDGET } else { 0 };
            state.spent += cost;
        });
    }

    /// Prints how many threaded tests will be searched, and how much CPU time the suite should take.
    pub fn print_time_estimate(&self, tests: usize, time: Duration) {
        let (tests, seconds) = (count(tests as u64, "threaded test"), time.as_secs_f64().ceil());
        let line = format!(
            "deadheat: searching {tests}; the suite should take about {seconds} s of CPU time, plus the time to reproduce any bugs\n"
        );
        if self.may_log {
            // A closed pipe must not end the suite.
            self.with_bar_hidden(|| drop(std::io::stderr().write_all(line.as_bytes())));
        }
    }

    /// Shows that a test no longer runs. If the test is finished for good, `result` has its findings and the cost of its search.
    pub fn on_test_ended(&self, test: &str, result: Option<(&[String], Cost)>) {
        self.update_and_redraw(|state| {
            state.running.retain(|name| name != test);
            if let Some((findings, spent)) = result {
                (state.done, state.spent) = (state.done + 1, state.spent + spent);
                state.findings.extend(findings.iter().cloned());
            }
        });
    }

    fn update_and_redraw(&self, change: impl FnOnce(&mut SuiteProgressState)) {
        let state = &mut *lock_ignoring_poison(&self.state);
        change(state);
        self.bar.set_position(state.done as u64);
        let running = deadheat_report::reading::printable(&state.running.join(", ")).to_string();
        self.bar
            .set_message(format!("{}: {running}", state.short_status_line()));
    }

    /// The suite's default budget as far as it is known, and how much of it is spent. `None` if no test runs under the default budget.
    pub fn default_budget_usage(&self) -> Option<Price> {
        lock_ignoring_poison(&self.state).default_budget_usage()
    }

    /// Hides the bar while something is printed.
    pub fn with_bar_hidden(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }

    /// Removes the progress bar from the terminal.
    pub fn clear_bar(&self) {
        self.bar.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_has_the_tests_and_each_finding_once() {
        let progress = SuiteProgress::new(3, 5 * COST_PER_SEC, true, false);
        [true, true, false]
            .into_iter()
            .for_each(|is_threaded| progress.record_first_run_cost(COST_PER_SEC * 7 / 10, is_threaded));
        progress.on_test_ended("a", Some((&["F1".into()], TEST_BUDGET)));
        progress.on_test_ended("b", Some((&["F1".into()], 0)));
        progress.on_test_started("slow");
        assert_eq!(
            lock_ignoring_poison(&progress.state).progress_log_line(PROGRESS_LOG_INTERVAL),
            "deadheat: after 25 s, 2 of 3 tests done, 1 finding; running slow\n"
        );
    }
}
