//! Derives the search effort and the time budget from the user's options.

use deadheat_planner::Effort;
use std::time::Duration;

/// A time budget longer than this implies the thorough effort, unless an effort is given.
const LONG_BUDGET: Duration = Duration::from_secs(60);
const UNLIMITED: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The command-line and configuration settings that determine the effort and budget for one program or test.
#[derive(Clone, Copy, Debug, Default)]
pub struct Asked {
    /// The effort that is explicitly set for this program or test.
    pub effort: Option<Effort>,
    /// The default effort of the configuration file.
    pub default_effort: Option<Effort>,
    /// The budget, if one is given.
    pub budget: Option<Duration>,
    /// `--runs` is given, so the budget does not apply.
    pub has_runs: bool,
    /// `--tries` or `--random-schedules` is given.
    pub has_tries: bool,
    /// `--require-exhaustive` applies.
    pub requires_exhaustive: bool,
    /// `--require-complete` applies.
    pub requires_complete: bool,
}

impl Asked {
    /// The search effort that follows from these settings.
    pub fn effort(&self) -> Effort {
        let is_long = !self.has_runs && self.budget.is_some_and(|budget| budget > LONG_BUDGET);
        let implied = self.requires_exhaustive.then_some(Effort::Exhaustive);
        let named = self.effort.or(implied).or(self.default_effort);
        named.unwrap_or(if is_long { Effort::Thorough } else { Effort::Normal })
    }

    /// The time budget, or `usual` if none is given. With an explicitly set exhaustive effort, the default is unlimited instead.
    pub fn budget(&self, usual: Duration) -> Duration {
        let is_exhaustive = self.effort.or(self.default_effort) == Some(Effort::Exhaustive);
        self.budget.unwrap_or(if is_exhaustive { UNLIMITED } else { usual })
    }

    /// Whether a test is limited by its share of the suite's default budget of work, instead of by a time budget.
    pub fn has_price(&self) -> bool {
        let is_lifted = self.budget.is_some() || self.has_runs || self.has_tries || self.requires_complete;
        self.effort() == Effort::Normal && !is_lifted && !self.requires_exhaustive
    }
}
