//! The answer of `deadheat verify`: whether a rebuilt program still has a finding.

mod comparison;
mod obstacle;

pub use comparison::BuildComparison;
pub use obstacle::{
    DefaultScheduleFailure, VerificationObstacle, find_new_detection_obstacle, non_inlined_user_functions,
};

use crate::completeness::Remaining;
use crate::conclusion::{self, OverallResult};
use crate::exit;
use crate::finding::Finding;
use crate::notice::Notice;
use crate::reading::printable;
use crate::stats::Stats;
use crate::words::{self, count};
use deadheat_model::FindingKind;
use serde::Serialize;
use std::fmt::Write;

/// Whether a finding still occurs in the rebuilt program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FixStatus {
    /// The finding's recorded run still repeats in the new build.
    Unchanged,
    /// A new run of the new build shows the finding.
    StillThere,
    /// The finding's failure, or a new one, now happens in every run.
    FailsAlways,
    /// No run showed the finding, but the new build has a finding that the old one was not known to have.
    Replaced,
    /// No run of the new build showed the finding.
    NotReproduced,
    /// No run showed the finding, but the runs that target its statements and schedule were not finished, or the program fails or does not
    /// end.
    Unknown,
    /// The new build does not execute or check the finding's test.
    NotRun,
}

/// The result of a verification. This is also its JSON format.
#[derive(Clone, Debug, Serialize)]
pub struct VerificationResult {
    /// Whether the finding still occurs in the new build.
    pub answer: FixStatus,
    /// Whether the search for the finding in the new build was finished.
    pub complete: bool,
    /// The finding as it was stored.
    pub before: Finding,
    /// The number of runs that searches made in the old build with the finding's input.
    pub runs_before: u64,
    /// The finding that the answer is about, if the new build has one.
    pub now: Option<Finding>,
    /// The other proven findings of the new build, one for each cause.
    pub others: Vec<Finding>,
    /// The id of another failure at which the search for failures stopped.
    pub hidden_by: Option<String>,
    /// Whether the answer is unknown because the old build ended by itself, and the new one does not.
    pub no_longer_ends: bool,
    /// The reason that prevents an answer, or the way in which the program fails in every run.
    pub reason: Option<VerificationObstacle>,
    /// The statistics of the search in the new build, with the runs of all its rounds.
    pub stats: Stats,
    /// Notices about the limits of the result.
    pub notices: Vec<Notice>,
}

/// Whether only a search for failures can show a finding. Races, lock cycles and misuses are predicted from runs that pass.
pub fn is_found_only_in_failing_runs(finding: &Finding) -> bool {
    !matches!(
        finding.kind,
        FindingKind::DataRace | FindingKind::Deadlock | FindingKind::SyncMisuse
    )
}

impl VerificationResult {
    /// The result for a finding whose recorded run still repeats.
    pub fn for_unchanged_finding(finding: &Finding, runs_before: u64) -> VerificationResult {
        VerificationResult {
            answer: FixStatus::Unchanged,
            complete: true,
            before: finding.clone(),
            runs_before,
            now: Some(finding.clone()),
            others: Vec::new(),
            hidden_by: None,
            no_longer_ends: false,
            reason: None,
            stats: Stats::default(),
            notices: Vec::new(),
        }
    }

    /// The result if no run could be finished.
    pub fn with_unknown_fix_status(finding: &Finding, runs_before: u64) -> VerificationResult {
        VerificationResult {
            answer: FixStatus::Unknown,
            complete: false,
            now: None,
            ..VerificationResult::for_unchanged_finding(finding, runs_before)
        }
    }

    /// Replaces the answer with `Unknown` or `NotRun`, because `obstacle` means that the runs could not have shown a fix.
    pub fn invalidated_by(self, obstacle: VerificationObstacle) -> VerificationResult {
        VerificationResult {
            answer: if obstacle.was_test_executed() {
                FixStatus::Unknown
            } else {
                FixStatus::NotRun
            },
            complete: false,
            reason: Some(obstacle),
            ..self
        }
    }

    /// The exit status of `deadheat verify` for this result.
    pub fn exit_status(&self, require_complete: bool) -> u8 {
        match self.answer {
            FixStatus::NotReproduced => exit::if_complete(exit::NOTHING, self.complete, require_complete),
            FixStatus::Unknown | FixStatus::NotRun => exit::FAILED,
            _ => exit::FOUND,
        }
    }

    /// The result as JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// The result as human-readable text. `store` is the command-line option that names the store, with a trailing space, or empty.
    pub fn to_text(&self, store: &str) -> String {
        let id = &self.before.id;
        let mut text = format!("{id} was: {}\n", words::summary(&self.before));
        for other in &self.others {
            let _ = writeln!(text, "other finding {}: {}", other.id, words::summary(other));
        }
        for notice in &self.notices {
            let _ = writeln!(text, "note: {notice}");
        }
        let frequency = match (self.before.hits, self.before.tries) {
            // The report gives no rate for a single hit either.
            (..=1, _) if self.runs_before > 1 => format!("at least once in {}", count(self.runs_before, "run")),
            (hits, tries) => format!("in {} of {}", hits.max(1), count(tries.max(1).into(), "run")),
        };
        let missed = format!(
            "not reproduced in {}; before, it showed {frequency}",
            count(self.stats.runs, "run")
        );
        let _ = match (self.answer, &self.reason) {
            (FixStatus::Unchanged, _) => writeln!(
                text,
                "{id}: still there: its recorded run repeats. Check that this build contains the fix."
            ),
            (FixStatus::StillThere, _) => writeln!(text, "{id}: still there"),
            (FixStatus::FailsAlways, _) => writeln!(
                text,
                "{id}: not fixed: the program now fails under the default schedule"
            ),
            (FixStatus::Replaced, _) => writeln!(text, "{id}: {missed}. But the new build has a new finding"),
            (FixStatus::NotReproduced, _) => writeln!(text, "{id}: {missed}\n{}", self.describe_search_extent()),
            (FixStatus::NotRun, Some(reason)) => writeln!(text, "{id}: not verified: {reason}"),
            (_, Some(reason @ VerificationObstacle::Endless(_))) => writeln!(
                text,
                "{id}: unknown: {}{reason}. Look for a thread that waits forever; if the program is only slow, raise \
                 --budget and --timeout",
                if self.no_longer_ends {
                    "the program ended before the fix, but now "
                } else {
                    ""
                }
            ),
            (_, Some(reason)) => writeln!(text, "{id}: unknown: {reason}"),
            (_, None) => writeln!(
                text,
                "{id}: unknown: the runs of its own statements and schedule were not finished; raise --budget and --timeout"
            ),
        };
        if let Some(VerificationObstacle::Fails(Some(failure))) = &self.reason {
            for line in &failure.output {
                let _ = writeln!(text, "  | {}", printable(line));
            }
        }
        if let Some(now) = &self.now {
            let _ = writeln!(text, "  {}: {}", now.id, words::summary(now));
            let _ = writeln!(text, "  replay: deadheat replay {store}{}", now.id);
        }
        text
    }

    /// Whether the search ended only because it spent its default budget.
    fn has_spent_default_budget(&self) -> bool {
        let Stats { record, remaining, .. } = &self.stats;
        let lacks_only_depth = !remaining.is_empty() && remaining.iter().all(Remaining::only_needs_more_schedules);
        lacks_only_depth && record.is_some_and(|record| record.has_spent_default_budget)
    }

    /// A sentence that says how far the search in the new build got, and how to continue it.
    fn describe_search_extent(&self) -> String {
        let stats = &self.stats;
        match &self.hidden_by {
            Some(other) => {
                format!("not fully checked: the search for failures stopped at {other}. Fix that, then verify again.")
            }
            None if self.has_spent_default_budget() => format!(
                "passed: the test is long, so it had only {}. To try more, pass a --budget.",
                count(stats.schedules.into(), "schedule")
            ),
            None if stats.complete.get() && !self.complete => {
                "not fully checked: some locks and atomics were not tried in both orders. Verify with a smaller input."
                    .into()
            }
            None if !stats.complete.get() && stats.remaining.is_empty() => {
                "not fully checked: only its own statements and schedule were tried. Verify with a larger --budget."
                    .into()
            }
            None => {
                let result = if self.complete {
                    OverallResult::Passed
                } else {
                    OverallResult::NotFullyChecked
                };
                format!(
                    "{}: deadheat found no new bug{}",
                    result.label(),
                    conclusion::describe_search_extent(stats)
                )
            }
        }
    }
}
