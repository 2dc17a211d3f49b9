//! The time budget of a session, and its early end when the user interrupts.

use crate::options::Options;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

/// How often [`Budget::run_until_deadline`] checks whether to stop waiting.
const DEADLINE_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// One run, input or test may use at most 1/N of a time budget that it shares with others.
pub const MAX_BUDGET_SHARE_DIVISOR: u32 = 4;
/// Work that may well find nothing, or never end, may use at most 1/N of a shared time budget.
pub const SPECULATIVE_WORK_BUDGET_DIVISOR: u32 = 8;
/// The margin for process startup and a busy machine that is added to a time limit derived from the duration of an earlier run.
pub const TIME_LIMIT_MARGIN: Duration = Duration::from_secs(1);

/// A time budget: a start time, an optional total duration, and a flag by which the user's interrupt ends it early.
#[derive(Clone, Debug)]
pub struct Budget {
    begun: Instant,
    total: Option<Duration>,
    interrupted: Arc<AtomicBool>,
}

impl Budget {
    /// Starts the budget of these options. With `--runs` it has no end, so that results do not depend on the clock.
    pub fn start(options: &Options) -> Budget {
        Budget {
            total: options.budget.filter(|_| options.runs.is_none()),
            ..Budget::unlimited(options.interrupted.clone())
        }
    }

    /// A budget that only an interrupt ends.
    pub fn unlimited(interrupted: Arc<AtomicBool>) -> Budget {
        Budget {
            begun: Instant::now(),
            total: None,
            interrupted,
        }
    }

    /// A budget with the same start that ends after the fraction `numerator / denominator` of this budget's total time.
    pub fn first_part(&self, numerator: u32, denominator: u32) -> Budget {
        Budget {
            total: self.total.map(|total| total / denominator * numerator),
            ..self.clone()
        }
    }

    /// The time since the budget was started.
    pub fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    /// The time at which the budget ends, or `None` if it is unlimited.
    pub fn deadline(&self) -> Option<Instant> {
        self.total.and_then(|total| self.begun.checked_add(total))
    }

    /// One of `parts` equal shares of the time that is left.
    pub fn share(&self, parts: u32) -> Option<Duration> {
        self.total
            .map(|total| total.saturating_sub(self.elapsed()) / parts.max(1))
    }

    /// Whether the user has interrupted.
    pub fn is_interrupted(&self) -> bool {
        self.interrupted.load(Relaxed)
    }

    /// Whether work must stop: no time is left, or the user has interrupted.
    pub fn is_over(&self) -> bool {
        self.is_interrupted() || self.total.is_some_and(|total| self.elapsed() >= total)
    }

    /// Runs `work`, which never checks the budget itself, on another thread, and returns `None` if the budget is over first. The abandoned
    /// thread goes on until the process exits, so the work must be safe to kill.
    pub fn run_until_deadline<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> std::io::Result<Option<T>> {
        let (sender, receiver) = channel();
        let thread = std::thread::Builder::new()
            .stack_size(deadheat_confirm::workers::WORKER_STACK_BYTES)
            .spawn(move || drop(sender.send(work())))?;
        loop {
            match receiver.recv_timeout(DEADLINE_POLL_INTERVAL) {
                Ok(result) => return Ok(Some(result)),
                Err(RecvTimeoutError::Timeout) if !self.is_over() => {}
                Err(RecvTimeoutError::Timeout) => return Ok(None),
                Err(RecvTimeoutError::Disconnected) => {
                    return thread
                        .join()
                        .map(|()| None)
                        .map_err(|panic| std::panic::resume_unwind(panic));
                }
            }
        }
    }
}

/// The part of the remaining time that a run must leave unused, so that what it finds can still be reproduced and confirmed.
pub fn time_reserved_for_confirmation(remaining: Duration) -> Duration {
    (remaining / MAX_BUDGET_SHARE_DIVISOR).min(Duration::from_secs(4))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupt_ends_the_wait_for_work_that_never_returns() {
        let interrupted = Arc::new(AtomicBool::new(false));
        let budget = Budget::unlimited(interrupted.clone());
        assert_eq!(budget.run_until_deadline(|| 7).unwrap(), Some(7));
        let (_keep_open, never) = channel::<()>();
        let blocked = move || {
            interrupted.store(true, Relaxed);
            never.recv()
        };
        assert!(budget.run_until_deadline(blocked).unwrap().is_none());
    }
}
