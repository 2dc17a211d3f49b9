//! Checks a fix by comparing the search results for the new build with what is known about the old build.

use super::obstacle::{Failure, Obstacle};
use super::{Answer, Verification, needs_failure_search};
use crate::baseline::Baseline;
use crate::cause::{Group, is_same_bug};
use crate::completeness::Remaining;
use crate::document::Report;
use crate::finding::{Finding, Frame};
use crate::frame::user_frame;
use crate::location::synchronising_frame;
use crate::notice::{BaselineNotice, Notice};
use deadheat_model::{FindingKind, Harm, HarmKind, Verdict};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The facts against which the search results for a new build are compared, to decide whether a bug is fixed.
#[derive(Debug)]
pub struct Comparison<'a> {
    /// The findings that belong to the bug. The one that the user named comes first.
    pub entries: &'a [Finding],
    /// The other findings of the old build.
    pub known: &'a [Finding],
    /// The baselines whose accepted findings also count as known.
    pub baselines: &'a [Arc<Baseline>],
    /// The weakest verdict of a new finding that counts against the fix.
    pub fails_on: Verdict,
    /// The number of runs that the searches in the old build made.
    pub runs_before: u64,
    /// Whether a run of the old build is known to have passed.
    pub had_passing_run: bool,
    /// Whether the new build must terminate by itself, without being stopped by a limit.
    pub must_end: bool,
    /// How the new build fails under the default schedule.
    pub failure: Option<Failure>,
    /// The time limit that stopped the new build under the default schedule, if any.
    pub stopped_after: Option<Duration>,
}

impl Comparison<'_> {
    /// Decides from the report of one search in the new build whether the bug is still there.
    pub fn with(&self, report: Report) -> Verification {
        let (entries, before) = (self.entries, &self.entries[0]);
        let mut groups = report.groups();
        groups.retain(|group| group.main().verdict > Verdict::Suspected);
        // A timing assumption at the same check is not the bug that was to be fixed.
        let least = before.verdict.clamp(Verdict::Timing, Verdict::Real);
        let matching = |group: &Group<'_>, test: fn(&Finding, &Finding) -> bool| {
            let mut proven = group.entries.iter().filter(|new| new.verdict >= least);
            proven
                .find(|new| entries.iter().any(|old| test(old, new)))
                .map(|new| (*new).clone())
        };
        let (old, new): (Vec<&Group<'_>>, Vec<_>) = groups.iter().partition(|group| self.is_known(group, &report));
        let same = groups.iter().find_map(|group| matching(group, is_same_bug));
        let same = same.or_else(|| new.iter().find_map(|group| matching(group, resembles)));
        let has_no_passing_run = report.stats.remaining.contains(&Remaining::NoPassingRun);
        // A crash in every run is a failure of the program. It only resembles a bug that depends on the schedule.
        let is_own_crash = |finding: &Finding| has_no_passing_run && finding.kind == FindingKind::Crash;
        let mut mains = new.iter().map(|group| group.main());
        let added = mains.find(|main| main.verdict >= self.fails_on.min(least) && !is_own_crash(main));
        let fails_as_before = |harm: &Harm| report.notices.iter().any(|notice| is_constant_failure(notice, harm));
        let fails = has_no_passing_run && !self.is_failure_explained(&old, &report);
        let (answer, now) = match (same, added) {
            (Some(same), _) if is_own_crash(&same) && self.had_passing_run => (Answer::FailsAlways, Some(same)),
            (Some(same), _) => (Answer::StillThere, Some(same)),
            _ if entries.iter().flat_map(|entry| &entry.harm).any(fails_as_before) => (Answer::FailsAlways, None),
            (None, added) if fails && self.had_passing_run => (Answer::FailsAlways, added.cloned()),
            (None, Some(added)) => (Answer::Replaced, Some(added.clone())),
            (None, None) => (Answer::NotReproduced, None),
        };
        groups.retain(|group| now.as_ref().is_none_or(|now| !group.entries.contains(&now)));
        let others: Vec<Finding> = groups.iter().map(|group| group.main().clone()).collect();

        let by_failure_only = entries.iter().all(needs_failure_search);
        let hiding = others
            .iter()
            .chain(&now)
            .find(|other| by_failure_only && other.harm.is_some() && other.verdict != Verdict::Timing);
        let fails_serially = |left: &Remaining| matches!(left, Remaining::FailingScenarios { .. });
        let obstacle = match () {
            () if fails => Some(Obstacle::Fails(self.failure.clone())),
            () if report.stats.remaining.iter().any(fails_serially) => Some(Obstacle::FailsSerially),
            () => None,
        };
        let result = Verification {
            answer,
            complete: report.stats.complete.get() && hiding.is_none(),
            before: before.clone(),
            runs_before: self.runs_before,
            hidden_by: hiding
                .filter(|_| answer != Answer::StillThere)
                .map(|other| other.id.clone()),
            no_longer_ends: false,
            reason: None,
            now,
            others,
            stats: report.stats,
            notices: report.notices,
        };
        match (answer, obstacle) {
            (Answer::NotReproduced, Some(obstacle)) => result.prevented_by(obstacle),
            (Answer::FailsAlways, reason) => Verification { reason, ..result },
            _ => result,
        }
    }

    /// Whether the old build had this bug, or a baseline accepts it. An old finding that was only a timing assumption does not cover a real
    /// bug.
    fn is_known(&self, group: &Group<'_>, report: &Report) -> bool {
        let verdict = group.main().verdict.min(Verdict::Real);
        let proven = || group.entries.iter().filter(|entry| entry.verdict > Verdict::Suspected);
        let had = |new: &&Finding| (self.known.iter()).any(|old| old.verdict >= verdict && is_same_bug(old, new));
        let accepts = |baseline: &Arc<Baseline>| {
            let new = baseline.new_entries(&report.findings);
            !proven().any(|entry| new.contains(entry))
        };
        proven().any(had) || self.baselines.iter().any(accepts)
    }

    /// Whether a `known` or suppressed concurrency bug explains the new build's failure under the default schedule.
    fn is_failure_explained(&self, known: &[&Group<'_>], report: &Report) -> bool {
        let Some(Failure { harm, .. }) = &self.failure else {
            return false;
        };
        // Other details have addresses and line numbers, which a fix moves.
        let is_same = |own: &Harm| own.kind == harm.kind && (own.kind != HarmKind::ExitStatus || own == harm);
        let explains = |finding: &Finding| finding.kind != FindingKind::Crash && finding.harm.iter().any(is_same);
        // Threads that are stuck always make a finding.
        let is_stuck = matches!(harm.kind, HarmKind::Deadlock | HarmKind::Hang);
        let is_suppressed = is_stuck && report.stats.suppressed > 0 && !report.findings.iter().any(explains);
        is_suppressed
            || known
                .iter()
                .flat_map(|group| &group.entries)
                .any(|entry| explains(entry))
    }

    /// Changes the answer to `Unknown` if the new build must terminate but does not. It may hang, or may only be slower than the time
    /// limit. Either way, its runs have not reached the checks at its end.
    pub fn require_end(&self, result: &mut Verification) {
        let is_bounded = result.stats.remaining.contains(&Remaining::BoundedRuns);
        let is_open = matches!(result.answer, Answer::NotReproduced | Answer::Unknown);
        // The budget can end before a hang is proven.
        let hangs =
            result.answer == Answer::Unknown && self.failure.iter().any(|failure| failure.harm.kind == HarmKind::Hang);
        if self.must_end && is_open && (is_bounded || hangs || self.stopped_after.is_some() && !result.complete) {
            (result.answer, result.complete) = (Answer::Unknown, false);
            result.reason = Some(Obstacle::Endless(self.stopped_after));
            result.no_longer_ends = self.had_passing_run;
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

/// Whether `new` looks like the bug `old` in edited code: a race on the same object, the same failure, or a deadlock in the same function.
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

/// The user's functions in which a finding's threads access memory, wait, misuse synchronisation or are preempted.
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
