//! The progress line: the phase, the runs so far, and the runs per second. Only on terminals.

mod suite;

pub use suite::SuiteProgress;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

/// A line on standard error, or nothing.
#[derive(Debug)]
pub struct Progress {
    bar: ProgressBar,
    begun: Instant,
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
        }
    }

    /// Shows the phase.
    pub fn phase(&self, text: &str, runs: u64) {
        let rate = runs as f64 / self.begun.elapsed().as_secs_f64().max(0.001);
        self.bar.set_message(format!("{text}: {runs} runs, {rate:.0} runs/s"));
    }

    /// Shows how far the exhaustive search has come.
    pub fn executions(&self, progress: &deadheat_dpor::Progress, runs: u64) {
        const WIDTH: usize = 20;
        let (made, all) = (progress.executions, progress.estimate.max(1));
        let bar = "=".repeat((made as f64 / all as f64 * WIDTH as f64) as usize);
        let bound = progress.preemptions.map(|most| format!(", all with at most {most} preemptions")).unwrap_or_default();
        let rate = runs as f64 / self.begun.elapsed().as_secs_f64().max(0.001);
        self.bar.set_message(format!("[{bar:WIDTH$}] {made} of about {all} schedules{bound}, {rate:.0} runs/s"));
    }

    /// Shows work that comes before the first run.
    pub fn waiting(&self, text: &str) {
        self.bar.set_message(text.to_owned());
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
