//! The evidence that is required to call a hunt complete or a test clean.
//!
//! Other crates cannot make a [`CompletenessVerdict`] that is true, or a passing [`TestStatus`](crate::test_result::TestStatus), except
//! from a [`RunRecord`]. So code that forgets to supply one gets an incomplete result.

use crate::completeness::Remaining;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The facts that the runs of one program with one input have established. The type has no default, so each fact must be stated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunRecord {
    /// A run that was checked for races came to its end.
    pub has_ended: bool,
    /// Some run passed, as the test's harness judges it.
    pub has_passed: bool,
    /// The runs had at least the threads that the user asked for.
    pub has_all_threads: bool,
    /// The runs loaded the libraries that the test had when its command ran it.
    pub has_same_libraries: bool,
    /// The script or harness that checks the test's output would have accepted the output of every passing run.
    pub has_checked_output: bool,
    /// The search ended because this test's part of the default budget was spent.
    pub has_spent_default_budget: bool,
}

impl RunRecord {
    /// Adds to `remaining` a reason for each fact that this record lacks for a complete result.
    pub(crate) fn add_incompleteness_reasons(self, remaining: &mut Vec<Remaining>) {
        // Another reason, such as an interrupt, says why no run has ended.
        let is_explained = !self.has_ended && !remaining.is_empty();
        let gaps = [
            (self.has_ended || is_explained, Remaining::StoppedRuns { count: 1 }),
            (self.has_passed || !self.has_ended, Remaining::NoPassingRun),
            (self.has_all_threads, Remaining::TooFewThreads { count: 1 }),
            (self.has_same_libraries, Remaining::ChangedLibraries { count: 1 }),
            (self.has_checked_output, Remaining::UncheckedOutput { count: 1 }),
        ];
        for (is_established, gap) in gaps {
            if !is_established && !remaining.contains(&gap) {
                remaining.push(gap);
            }
        }
    }
}

/// Whether a hunt (the search for bugs in one program), or several hunts together, did all planned work. JSON has it as a Boolean.
#[derive(Clone, Copy, Debug, Default)]
pub struct CompletenessVerdict(Option<bool>);

impl CompletenessVerdict {
    pub(crate) fn new(is_complete: bool) -> CompletenessVerdict {
        CompletenessVerdict(Some(is_complete))
    }

    /// Whether the hunt is complete. False if no verdict has been given.
    pub fn get(self) -> bool {
        self.0 == Some(true)
    }

    /// Whether no verdict on completeness has been given yet.
    pub(crate) fn is_undecided(self) -> bool {
        self.0.is_none()
    }

    /// Combines the verdicts of two hunts: the sum is incomplete if either is. A hunt without a verdict is ignored.
    pub(crate) fn combined_with(self, other: CompletenessVerdict) -> CompletenessVerdict {
        CompletenessVerdict(self.0.into_iter().chain(other.0).min())
    }
}

impl PartialEq for CompletenessVerdict {
    fn eq(&self, other: &CompletenessVerdict) -> bool {
        self.get() == other.get()
    }
}

impl Serialize for CompletenessVerdict {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bool(self.get())
    }
}

impl<'de> Deserialize<'de> for CompletenessVerdict {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<CompletenessVerdict, D::Error> {
        bool::deserialize(deserializer).map(CompletenessVerdict::new)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::stats::Stats;

    pub(crate) const PASSING_RUN_RECORD: RunRecord = RunRecord {
        has_ended: true,
        has_passed: true,
        has_all_threads: true,
        has_same_libraries: true,
        has_checked_output: true,
        has_spent_default_budget: false,
    };

    #[test]
    fn each_missing_fact_makes_a_hunt_incomplete_with_a_reason() {
        for lacking in 0..32 {
            let has = |bit: u32| lacking >> bit & 1 == 0;
            let record = RunRecord {
                has_ended: has(0),
                has_passed: has(1),
                has_all_threads: has(2),
                has_same_libraries: has(3),
                has_checked_output: has(4),
                has_spent_default_budget: false,
            };
            let mut stats = Stats::default();
            stats.decide_completeness(record, Vec::new());
            assert_eq!(
                (stats.complete.get(), stats.remaining.is_empty()),
                (lacking == 0, lacking == 0)
            );
        }
    }

    #[test]
    fn merged_empty_stats_are_incomplete() {
        let mut sum = Stats::default();
        sum.take_in(Stats::default());
        assert!(!sum.complete.get());
    }
}
