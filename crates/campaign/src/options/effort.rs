//! Derives the search effort and the time budget from the user's options.

use deadheat_planner::Effort;
use std::time::Duration;

/// A time budget longer than this implies the thorough effort, unless an effort is given.
const THOROUGH_BUDGET_THRESHOLD: Duration = Duration::from_secs(60);
const UNLIMITED_BUDGET: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The command-line and configuration settings that determine the effort and budget for one program or test.
#[derive(Clone, Copy, Debug, Default)]
pub struct Asked {
    /// The effort that is explicitly set for this program or test.
    pub effort: Option<Effort>,
    /// The default effort of the configuration file.
    pub default_effort: Option<Effort>,
    /// The time budget, if the user has given one.
    pub budget: Option<Duration>,
    /// Whether the user gave `--runs`, in which case the time budget does not apply.
    pub has_runs: bool,
    /// Whether the user gave `--tries` or `--random-schedules`.
    pub has_tries: bool,
    /// Whether `--require-exhaustive` applies, which demands that every schedule is tried.
    pub requires_exhaustive: bool,
    /// Whether `--require-complete` applies, which demands that the search ends by itself and not at a budget.
    pub requires_complete: bool,
}

impl Asked {
    /// The search effort that follows from these settings.
    pub fn effort(&self) -> Effort {
        let is_long = !self.has_runs && self.budget.is_some_and(|budget| budget > THOROUGH_BUDGET_THRESHOLD);
        let implied = self.requires_exhaustive.then_some(Effort::Exhaustive);
        let named = self.effort.or(implied).or(self.default_effort);
        named.unwrap_or(if is_long { Effort::Thorough } else { Effort::Normal })
    }

    /// The time budget, or `usual` if none is given. With an explicitly set exhaustive effort, the default is unlimited instead.
    pub fn budget(&self, usual: Duration) -> Duration {
        let is_exhaustive = self.effort.or(self.default_effort) == Some(Effort::Exhaustive);
        self.budget
            .unwrap_or(if is_exhaustive { UNLIMITED_BUDGET } else { usual })
    }

    /// Whether a test is limited by its share of the suite's default budget of work, instead of by a time budget.
    pub fn uses_default_work_budget(&self) -> bool {
        let is_lifted = self.budget.is_some() || self.has_runs || self.has_tries || self.requires_complete;
        self.effort() == Effort::Normal && !is_lifted && !self.requires_exhaustive
    }
}
