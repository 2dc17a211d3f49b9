//! The answer of `deadheat verify`: whether a rebuilt program still has a finding.

use crate::cause::{Group, is_same_bug};
use crate::completeness::Remaining;
use crate::document::Report;
use crate::finding::{Finding, Frame};
use crate::frame::user_frame;
use crate::location::synchronising_frame;
use crate::notice::{BaselineNotice, Limit, Notice};
use crate::stats::Stats;
use crate::words::{self, count};
use crate::{exit, verdict};
use deadheat_model::{FindingKind, Harm, HarmKind, Verdict};
use serde::Serialize;
use std::collections::BTreeSet;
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
    /// No run showed it, but its functions have a new finding.
    Replaced,
    /// No run showed it.
    NotReproduced,
    /// No run showed it, but the runs of its own statements and schedule were not finished, or the program no longer ends.
    Unknown,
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

    /// Compares a hunt in the new build with the old build's findings: `entries` are those of the bug, with the one that the
    /// user named first, and `unrelated` are the others.
    pub fn of(entries: &[Finding], unrelated: &[Finding], runs_before: u64, report: Report) -> Verification {
        let before = &entries[0];
        let mut groups = report.groups();
        groups.retain(|group| group.main().verdict > Verdict::Suspected);
        // A timing assumption at the same check is not the bug that was to be fixed.
        let least = before.verdict.clamp(Verdict::Timing, Verdict::Real);
        let matching = |old: &[Finding], group: &Group<'_>, test: fn(&Finding, &Finding) -> bool| {
            let mut proven = group.entries.iter().filter(|new| new.verdict >= least);
            proven
                .find(|new| old.iter().any(|old| test(old, new)))
                .map(|new| (*new).clone())
        };
        let new = || {
            groups
                .iter()
                .filter(|group| matching(unrelated, group, is_same_bug).is_none())
        };
        let same = groups.iter().find_map(|group| matching(entries, group, is_same_bug));
        let same = same.or_else(|| new().find_map(|group| matching(entries, group, resembles)));
        let nearby = new().find_map(|group| matching(entries, group, shares_function));
        let fails_always = |harm: &Harm| report.notices.iter().any(|notice| is_constant_failure(notice, harm));
        let (answer, now) = match (same, nearby) {
            (Some(same), _) => (Answer::StillThere, Some(same)),
            _ if entries.iter().flat_map(|entry| &entry.harm).any(fails_always) => (Answer::FailsAlways, None),
            (None, Some(nearby)) => (Answer::Replaced, Some(nearby)),
            (None, None) => (Answer::NotReproduced, None),
        };
        groups.retain(|group| now.as_ref().is_none_or(|now| !group.entries.contains(&now)));
        let others: Vec<Finding> = groups.iter().map(|group| group.main().clone()).collect();

        let by_failure_only = entries.iter().all(needs_failure_search);
        let hiding = others
            .iter()
            .chain(&now)
            .find(|other| by_failure_only && other.harm.is_some() && other.verdict != Verdict::Timing);
        let is_cut = |notice: &Notice| matches!(notice, Notice::Limit(Limit::GroupsNotTried(_)));
        let left_out = by_failure_only && report.notices.iter().any(is_cut);
        Verification {
            answer,
            complete: report.stats.complete.get() && hiding.is_none() && !left_out,
            before: before.clone(),
            runs_before,
            hidden_by: hiding
                .filter(|_| answer != Answer::StillThere)
                .map(|other| other.id.clone()),
            no_longer_ends: false,
            now,
            others,
            stats: report.stats,
            notices: report.notices,
        }
    }

    /// Takes into account that the old build had a run that passed. A new build that has none is not fixed, however it fails.
    pub fn require_passing_run(&mut self) {
        // A crash in every run only resembles the old bug, which depended on the schedule.
        let is_crash = self.now.as_ref().is_some_and(|now| now.kind == FindingKind::Crash);
        let has_no_other_bug = self.answer == Answer::NotReproduced || self.answer == Answer::StillThere && is_crash;
        if has_no_other_bug && self.stats.remaining.contains(&Remaining::NoPassingRun) {
            self.answer = Answer::FailsAlways;
        }
    }

    /// Takes into account that the old build ended by itself. A new build that does not may hang, or may only be slower than the
    /// time limit. Either way, its runs have not reached the checks at its end.
    pub fn require_end(&mut self) {
        if self.answer == Answer::NotReproduced && self.stats.remaining.contains(&Remaining::BoundedRuns) {
            (self.answer, self.no_longer_ends) = (Answer::Unknown, true);
        }
    }

    /// The exit status.
    pub fn status(&self, require_complete: bool) -> u8 {
        match self.answer {
            Answer::NotReproduced => exit::if_complete(exit::NOTHING, self.complete, require_complete),
            Answer::Unknown => exit::FAILED,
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
            "not reproduced in {} ({} search); before, it showed {frequency}",
            count(self.stats.runs, "run"),
            if self.complete { "complete" } else { "INCOMPLETE" },
        );
        let _ = match self.answer {
            Answer::Unchanged => writeln!(
                text,
                "{id}: still there: its recorded run repeats. Was the program rebuilt with the fix?"
            ),
            Answer::StillThere => writeln!(text, "{id}: still there"),
            Answer::FailsAlways => writeln!(text, "{id}: not fixed: the program now fails in every baseline run"),
            Answer::Replaced => writeln!(text, "{id}: {missed}. But the same code has a new finding"),
            Answer::Unknown if self.no_longer_ends => writeln!(
                text,
                "{id}: unknown: the program ended before the fix, and no longer does. Look for a thread that now waits \
                 forever; if the program is only slower, raise --budget and --timeout"
            ),
            Answer::Unknown => writeln!(
                text,
                "{id}: unknown: the runs of its own statements and schedule were not finished; raise --budget and --timeout"
            ),
            Answer::NotReproduced => writeln!(text, "{id}: {missed}\n{}", self.coverage()),
        };
        if let Some(now) = &self.now {
            let _ = writeln!(text, "  {}: {}", now.id, words::summary(now));
            let _ = writeln!(text, "  replay: deadheat replay {store}{}", now.id);
        }
        text
    }

    /// How far the search got, and how to go on if it is incomplete.
    fn coverage(&self) -> String {
        match &self.hidden_by {
            Some(other) => {
                format!("incomplete: the search for failures stopped at {other}. Fix that, then verify again.")
            }
            None if self.stats.complete.get() && !self.complete => {
                "incomplete: some locks and atomics got no directed runs. Verify with a smaller input.".into()
            }
            None => verdict::line(&self.stats).unwrap_or_else(|| {
                "incomplete: only its own statements and schedule were tried. Verify with a larger --budget.".into()
            }),
        }
    }
}

fn is_constant_failure(notice: &Notice, old: &Harm) -> bool {
    match notice {
        Notice::Baseline(BaselineNotice::AllFail { harm, .. }) => harm.kind == old.kind,
        Notice::Baseline(BaselineNotice::ExitStatus { status, .. }) => {
            old.kind == HarmKind::ExitStatus && old.detail.rsplit(' ').next() == Some(&status.to_string())
        }
        _ => false,
    }
}

/// Whether a finding is the old bug in edited code: a race on the same object, the same failure, or a deadlock there.
fn resembles(old: &Finding, new: &Finding) -> bool {
    let object = |finding: &Finding| {
        let object = finding.object.as_ref()?;
        let allocated = user_frame(&object.allocated).map(Frame::bare_function);
        let variable = finding.member().map(String::from);
        variable.or(allocated.map(|function| format!("{function}+{}", object.offset)))
    };
    let failure = |finding: &Finding| {
        let end = finding.ended_at.as_ref().and_then(|end| user_frame(&end.stack));
        Some((finding.harm.as_ref()?.kind, end.map(Frame::bare_function)))
    };
    let is_stuck = |finding: &Finding| finding.accesses.is_empty() && !finding.threads.is_empty();
    object(old).is_some() && object(old) == object(new)
        || failure(old).is_some() && failure(old) == failure(new) && (!is_stuck(old) || shares_function(old, new))
}

fn shares_function(old: &Finding, new: &Finding) -> bool {
    !functions(old).is_disjoint(&functions(new))
}

/// The user's functions in which a finding's threads access, wait, misuse something or are interrupted.
fn functions(finding: &Finding) -> BTreeSet<String> {
    let accesses = finding
        .accesses
        .iter()
        .filter_map(|access| access.user_frames().into_iter().next());
    let waiting = finding.blocked_threads().into_iter().map(|thread| &thread.stack[..]);
    let stacks = waiting.chain(finding.swapped_stacks());
    let others = stacks
        .filter_map(synchronising_frame)
        .cloned()
        .chain(finding.location());
    accesses.chain(others).map(|frame| frame.bare_function()).collect()
}
