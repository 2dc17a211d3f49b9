//! The progress line: phase, candidates, real, harmful, runs per second. Only on terminals.

mod suite;

pub use suite::SuiteProgress;

use deadheat_confirm::Case;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::io::{IsTerminal, Write};
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// How many candidates came how far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Had a try.
    pub tried: usize,
    /// Need no further try.
    pub settled: usize,
    /// Were shown.
    pub real: usize,
    /// Do harm.
    pub harmful: usize,
}

impl Counts {
    /// Of these cases.
    pub fn of<'c>(cases: impl IntoIterator<Item = &'c Case>) -> Counts {
        let mut counts = Counts::default();
        for case in cases {
            counts.tried += usize::from(case.tries > 0);
            counts.settled += usize::from(case.settled.is_some());
            counts.real += usize::from(case.shown.is_some());
            counts.harmful += usize::from(case.harm.is_some());
        }
        counts
    }

    fn add(&mut self, before: Counts, after: Counts) {
        self.tried += after.tried.saturating_sub(before.tried);
        self.settled += after.settled.saturating_sub(before.settled);
        self.real += after.real.saturating_sub(before.real);
        self.harmful += after.harmful.saturating_sub(before.harmful);
    }
}

/// A line on standard error, or nothing.
#[derive(Debug)]
pub struct Progress {
    bar: ProgressBar,
    begun: Instant,
    /// Number of candidates, and how far they came.
    state: Mutex<(usize, Counts)>,
}

impl Progress {
    /// A line if standard error is a terminal and `quiet` is not set.
    pub fn new(quiet: bool) -> Progress {
        let bar = ProgressBar::new_spinner();
        let shown = std::io::stderr().is_terminal() && !quiet;
        bar.set_draw_target(if shown {
            ProgressDrawTarget::stderr()
        } else {
            ProgressDrawTarget::hidden()
        });
        if let Ok(style) = ProgressStyle::with_template("{spinner} {msg} {elapsed}") {
            bar.set_style(style);
        }
        bar.enable_steady_tick(Duration::from_millis(200));
        Progress {
            bar,
            begun: Instant::now(),
            state: Mutex::default(),
        }
    }

    /// Shows the phase.
    pub fn phase(&self, text: &str, runs: u64) {
        let (candidates, n) = self.state.lock().map(|state| *state).unwrap_or_default();
        let rate = runs as f64 / self.begun.elapsed().as_secs_f64().max(0.001);
        self.bar.set_message(format!(
            "{text}: {candidates} candidates, {} tried, {} settled, {} real, {} harmful, {rate:.0} runs/s",
            n.tried, n.settled, n.real, n.harmful
        ));
    }

    /// Shows how far the exhaustive search has come.
    pub fn executions(&self, progress: &deadheat_dpor::Progress, runs: u64) {
        const WIDTH: usize = 20;
        let (made, all) = (progress.executions, progress.estimate.max(1));
        let bar = "=".repeat((made as f64 / all as f64 * WIDTH as f64) as usize);
        let bound = progress.preemptions.map(|most| format!(", all with at most {most} preemptions")).unwrap_or_default();
        let rate = runs as f64 / self.begun.elapsed().as_secs_f64().max(0.001);
        self.bar.set_message(format!("[{bar:WIDTH$}] {made} of about {all} executions{bound}, {rate:.0} runs/s"));
    }

    /// Shows work that comes before the first run.
    pub fn waiting(&self, text: &str) {
        self.bar.set_message(text.to_owned());
    }

    /// Says how many candidates there are.
    pub fn candidates(&self, count: usize) {
        if let Ok(mut state) = self.state.lock() {
            state.0 = count;
        }
    }

    /// Says what is known of the candidates from earlier hunts.
    pub fn known<'c>(&self, cases: impl IntoIterator<Item = &'c Case>) {
        if let Ok(mut state) = self.state.lock() {
            state.1 = Counts::of(cases);
        }
    }

    /// Counts what a turn before the judge brought.
    pub fn judged(&self, before: Counts, after: Counts) {
        if let Ok(mut state) = self.state.lock() {
            state.1.add(before, after);
        }
    }

    /// Prints a line on standard error, above the progress line.
    pub fn print(&self, line: &str) {
        // An exploration may have its own progress line on the screen.
        let erase = if std::io::stderr().is_terminal() {
            "\r\x1b[2K"
        } else {
            ""
        };
        // A closed standard error must not end the hunt.
        let _ = self.bar.suspend(|| writeln!(std::io::stderr(), "{erase}{line}"));
    }

    /// Takes the line away.
    pub fn finish(&self) {
        self.bar.finish_and_clear();
    }
}
