//! The progress of a test suite on standard error: a bar on a terminal, and otherwise a line from time to time.

use deadheat_planner::Cost;
use deadheat_planner::price::{PER_TEST, SECOND};
use deadheat_report::stats::Price;
use deadheat_report::words::count;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::collections::BTreeSet;
use std::io::{IsTerminal, Write};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The time between two lines in a log.
const LOG_INTERVAL: Duration = Duration::from_secs(25);

#[derive(Debug, Default)]
struct State {
    tests: usize,
    done: usize,
    running: Vec<String>,
    findings: BTreeSet<String>,
    pool: Cost,
    /// What the first runs so far have added to the price.
    price: Cost,
    spent: Cost,
}

impl State {
    fn price(&self) -> Option<Price> {
        let seconds = |cost: Cost| cost as f64 / SECOND as f64;
        (self.price > 0).then(|| Price {
            seconds: seconds(self.pool + self.price),
            spent_seconds: seconds(self.spent),
        })
    }

    /// The progress of the suite, short enough to fit beside the bar on a terminal of 80 columns.
    fn line(&self) -> String {
        let tests = count(self.tests as u64, "test");
        let findings = count(self.findings.len() as u64, "finding");
        format!("{} of {tests} done, {findings}", self.done)
    }

    /// The line for a log. It names the running tests, since one of them may be why nothing else changes.
    fn log_line(&self, elapsed: Duration) -> String {
        let running = deadheat_report::reading::printable(&self.running.join(", "));
        let label = if running.is_empty() { "" } else { "; running " };
        format!(
            "deadheat: after {} s, {}{label}{running}\n",
            elapsed.as_secs(),
            self.line()
        )
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Shows the progress of a suite: as a bar on a terminal, or as occasional lines in a log.
#[derive(Debug)]
pub struct SuiteProgress {
    bar: ProgressBar,
    state: Arc<Mutex<State>>,
    may_log: bool,
    /// The thread that writes the lines ends when this is dropped.
    _logging: Sender<()>,
}

impl SuiteProgress {
    /// The progress of this many tests, whose price has this pool. A log gets lines only if it `may_log`.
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
        let state = Arc::new(Mutex::new(State {
            tests,
            pool,
            ..State::default()
        }));
        let (_logging, ended) = channel();
        if may_log && !is_terminal {
            let (state, begun) = (state.clone(), Instant::now());
            // A suite can do without its progress lines, and a closed pipe must not end it.
            let _ = std::thread::Builder::new().spawn(move || {
                while ended.recv_timeout(LOG_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let line = lock(&state).log_line(begun.elapsed());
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
    pub fn start(&self, test: &str) {
        self.change(|state| state.running.push(test.into()));
    }

    /// Adds what follows from the first run of a test with a price.
    pub fn add_first_run(&self, cost: Cost, is_threaded: bool) {
        self.change(|state| {
            state.price += 2 * cost + if is_threaded { PER_TEST } else { 0 };
            state.spent += cost;
        });
    }

    /// Says how much CPU time the suite should take, whose search has this many tests.
    pub fn expect(&self, tests: usize, time: Duration) {
        let (tests, seconds) = (count(tests as u64, "threaded test"), time.as_secs_f64().ceil());
        let line = format!(
            "deadheat: searching {tests}; the suite should take about {seconds} s of CPU time, plus the time to reproduce any bugs\n"
        );
        if self.may_log {
            // A closed pipe must not end the suite.
            self.suspend(|| drop(std::io::stderr().write_all(line.as_bytes())));
        }
    }

    /// Shows that a test no longer runs. If its result is final, that has its findings and the cost of its search.
    pub fn end(&self, test: &str, result: Option<(&[String], Cost)>) {
        self.change(|state| {
            state.running.retain(|name| name != test);
            if let Some((findings, spent)) = result {
                (state.done, state.spent) = (state.done + 1, state.spent + spent);
                state.findings.extend(findings.iter().cloned());
            }
        });
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let state = &mut *lock(&self.state);
        change(state);
        self.bar.set_position(state.done as u64);
        let running = deadheat_report::reading::printable(&state.running.join(", ")).to_string();
        self.bar.set_message(format!("{}: {running}", state.line()));
    }

    /// The price so far, if any test has one.
    pub fn price(&self) -> Option<Price> {
        lock(&self.state).price()
    }

    /// Hides the bar while something is printed.
    pub fn suspend(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }

    /// Removes the bar.
    pub fn finish(&self) {
        self.bar.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_has_the_tests_and_each_finding_once() {
        let progress = SuiteProgress::new(3, 5 * SECOND, true, false);
        [true, true, false]
            .into_iter()
            .for_each(|is_threaded| progress.add_first_run(SECOND * 7 / 10, is_threaded));
        progress.end("a", Some((&["F1".into()], PER_TEST)));
        progress.end("b", Some((&["F1".into()], 0)));
        progress.start("slow");
        assert_eq!(
            lock(&progress.state).log_line(LOG_INTERVAL),
            "deadheat: after 25 s, 2 of 3 tests done, 1 finding; running slow\n"
        );
    }
}
