//! The answer of `deadheat verify`: whether a rebuilt program still has a finding.

mod comparison;
mod obstacle;

pub use comparison::Comparison;
pub use obstacle::{Failure, Obstacle, entered_functions, newly_hidden};

use crate::completeness::Remaining;
use crate::conclusion::{self, Overall};
use crate::exit;
use crate::finding::Finding;
use crate::notice::Notice;
use crate::reading::printable;
use crate::stats::Stats;
use crate::words::{self, count};
use deadheat_model::FindingKind;
use serde::Serialize;
use std::fmt::Write;

/// What became of the finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// Its recorded run still repeats.
    Unchanged,
    /// A new run shows it.
    StillThere,
    /// Its failure, or a new one, now happens in every run.
    FailsAlways,
    /// No run showed it, but the new build has a finding that the old one was not known to have.
    Replaced,
    /// No run showed it.
    NotReproduced,
    /// No run showed it, but the runs of its own statements and schedule were not finished, or the program fails or does not end.
    Unknown,
    /// The new build does not execute or check its test.
    NotRun,
}

/// The result of a verification. This is also its JSON format.
#[derive(Clone, Debug, Serialize)]
pub struct Verification {
    /// What became of the finding.
    pub answer: Answer,
    /// Whether the search for it was finished.
    pub complete: bool,
    /// The finding as it was stored.
    pub before: Finding,
    /// The runs that hunts made in the old build, with its input.
    pub runs_before: u64,
    /// The finding that the answer is about, if the new build has one.
    pub now: Option<Finding>,
    /// The other real findings of the new build, one entry each.
    pub others: Vec<Finding>,
    /// The id of another failure at which the search for failures stopped.
    pub hidden_by: Option<String>,
    /// Whether the answer is unknown because the old build ended by itself, and the new one does not.
    pub no_longer_ends: bool,
    /// What prevents an answer, or how the program fails in every run.
    pub reason: Option<Obstacle>,
    /// The statistics of the hunt in the new build, with the runs of all its rounds.
    pub stats: Stats,
    /// What limits the result.
    pub notices: Vec<Notice>,
}

/// Whether only a search for failures can show a finding. Races, lock cycles and misuses are predicted from runs that pass.
pub fn needs_failure_search(finding: &Finding) -> bool {
    !matches!(
        finding.kind,
        FindingKind::DataRace | FindingKind::Deadlock | FindingKind::SyncMisuse
    )
}

impl Verification {
    /// The result for a finding whose recorded run still repeats.
    pub fn unchanged(finding: &Finding, runs_before: u64) -> Verification {
        Verification {
            answer: Answer::Unchanged,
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
    pub fn unknown(finding: &Finding, runs_before: u64) -> Verification {
        Verification {
            answer: Answer::Unknown,
            complete: false,
            now: None,
            ..Verification::unchanged(finding, runs_before)
        }
    }

    /// Withdraws the answer, because it rests on runs that could not have shown a fix.
    pub fn prevented_by(self, obstacle: Obstacle) -> Verification {
        Verification {
            answer: if obstacle.has_run() {
                Answer::Unknown
            } else {
                Answer::NotRun
            },
            complete: false,
            reason: Some(obstacle),
            ..self
        }
    }

    /// The exit status.
    pub fn status(&self, require_complete: bool) -> u8 {
        match self.answer {
            Answer::NotReproduced => exit::if_complete(exit::NOTHING, self.complete, require_complete),
            Answer::Unknown | Answer::NotRun => exit::FAILED,
            _ => exit::FOUND,
        }
    }

    /// The result as JSON.
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// The result for a person. `store` is the option that names the store, with a trailing space, or empty.
    pub fn text(&self, store: &str) -> String {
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
            (Answer::Unchanged, _) => writeln!(
                text,
                "{id}: still there: its recorded run repeats. Was the program rebuilt with the fix?"
            ),
            (Answer::StillThere, _) => writeln!(text, "{id}: still there"),
            (Answer::FailsAlways, _) => writeln!(
                text,
                "{id}: not fixed: the program now fails under the default schedule"
            ),
            (Answer::Replaced, _) => writeln!(text, "{id}: {missed}. But the new build has a new finding"),
            (Answer::NotReproduced, _) => writeln!(text, "{id}: {missed}\n{}", self.coverage()),
            (Answer::NotRun, Some(reason)) => writeln!(text, "{id}: not verified: {reason}"),
            (_, Some(reason @ Obstacle::Endless(_))) => writeln!(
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
        if let Some(Obstacle::Fails(Some(failure))) = &self.reason {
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

    /// Whether the search has ended only because it has spent its price.
    fn has_had_price(&self) -> bool {
        let Stats { record, remaining, .. } = &self.stats;
        let lacks_only_depth = !remaining.is_empty() && remaining.iter().all(Remaining::is_depth);
        lacks_only_depth && record.is_some_and(|record| record.has_had_share)
    }

    /// How far the search got, and how to go on.
    fn coverage(&self) -> String {
        let stats = &self.stats;
        match &self.hidden_by {
            Some(other) => {
                format!("not fully checked: the search for failures stopped at {other}. Fix that, then verify again.")
            }
            None if self.has_had_price() => format!(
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
                    Overall::Passed
                } else {
                    Overall::NotFullyChecked
                };
                format!(
                    "{}: deadheat found no new bug{}",
                    result.words(),
                    conclusion::depth(stats)
                )
            }
        }
    }
}
