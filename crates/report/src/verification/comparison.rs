//! Checks a fix by comparing the search results for the new build with what is known about the old build.

use super::obstacle::{DefaultScheduleFailure, VerificationObstacle};
use super::{FixStatus, VerificationResult, is_found_only_in_failing_runs};
use crate::baseline::Baseline;
use crate::cause::{Group, is_same_bug};
use crate::completeness::Remaining;
use crate::document::Report;
use crate::finding::{Finding, Frame};
use crate::frame::user_frame;
use crate::location::synchronising_frame;
use crate::notice::{DefaultScheduleNotice, Notice};
use deadheat_model::{FindingKind, Harm, HarmKind, Verdict};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The facts against which the search results for a new build are compared, to decide whether a bug is fixed.
#[derive(Debug)]
pub struct BuildComparison<'a> {
    /// The findings that belong to the bug. The one that the user named comes first.
    pub bug_findings: &'a [Finding],
    /// The other findings of the old build.
    pub other_old_findings: &'a [Finding],
    /// The baseline files, whose accepted findings do not count as new.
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
    pub failure: Option<DefaultScheduleFailure>,
    /// The time limit that stopped the new build under the default schedule, if any.
    pub stopped_after: Option<Duration>,
}

impl BuildComparison<'_> {
    /// Decides from the report of one search in the new build whether the bug is still there.
    pub fn check_fix(&self, report: Report) -> VerificationResult {
        let (entries, before) = (self.bug_findings, &self.bug_findings[0]);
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
        let (old, new): (Vec<&Group<'_>>, Vec<_>) = groups
            .iter()
            .partition(|group| self.is_old_or_accepted_bug(group, &report));
        let same = groups.iter().find_map(|group| matching(group, is_same_bug));
        let same = same.or_else(|| new.iter().find_map(|group| matching(group, looks_like_same_bug)));
        let has_no_passing_run = report.stats.remaining.contains(&Remaining::NoPassingRun);
        // A crash in every run is a failure of the program. It only resembles a bug that depends on the schedule.
        let is_own_crash = |finding: &Finding| has_no_passing_run && finding.kind == FindingKind::Crash;
        let mut mains = new.iter().map(|group| group.main());
        let added = mains.find(|main| main.verdict >= self.fails_on.min(least) && !is_own_crash(main));
        let fails_as_before = |harm: &Harm| {
            report
                .notices
                .iter()
                .any(|notice| reports_failure_in_every_run(notice, harm))
        };
        let fails = has_no_passing_run && !self.is_failure_caused_by_known_bug(&old, &report);
        let (answer, now) = match (same, added) {
            (Some(same), _) if is_own_crash(&same) && self.had_passing_run => (FixStatus::FailsAlways, Some(same)),
            (Some(same), _) => (FixStatus::StillThere, Some(same)),
            _ if entries.iter().flat_map(|entry| &entry.harm).any(fails_as_before) => (FixStatus::FailsAlways, None),
            (None, added) if fails && self.had_passing_run => (FixStatus::FailsAlways, added.cloned()),
            (None, Some(added)) => (FixStatus::Replaced, Some(added.clone())),
            (None, None) => (FixStatus::NotReproduced, None),
        };
        groups.retain(|group| now.as_ref().is_none_or(|now| !group.entries.contains(&now)));
        let others: Vec<Finding> = groups.iter().map(|group| group.main().clone()).collect();

        let by_failure_only = entries.iter().all(is_found_only_in_failing_runs);
        let hiding = others
            .iter()
            .chain(&now)
            .find(|other| by_failure_only && other.harm.is_some() && other.verdict != Verdict::Timing);
        let fails_serially = |left: &Remaining| matches!(left, Remaining::FailingScenarios { .. });
        let obstacle = match () {
            () if fails => Some(VerificationObstacle::Fails(self.failure.clone())),
            () if report.stats.remaining.iter().any(fails_serially) => Some(VerificationObstacle::FailsSerially),
            () => None,
        };
        let result = VerificationResult {
            answer,
            complete: report.stats.complete.get() && hiding.is_none(),
            before: before.clone(),
            runs_before: self.runs_before,
            hidden_by: hiding
                .filter(|_| answer != FixStatus::StillThere)
                .map(|other| other.id.clone()),
            no_longer_ends: false,
            reason: None,
            now,
            others,
            stats: report.stats,
            notices: report.notices,
        };
        match (answer, obstacle) {
            (FixStatus::NotReproduced, Some(obstacle)) => result.invalidated_by(obstacle),
            (FixStatus::FailsAlways, reason) => VerificationResult { reason, ..result },
            _ => result,
        }
    }

    /// Whether the old build had this bug, or a baseline file accepts it. An old finding that needed a thread to stall (verdict `timing`)
    /// does not cover a real bug.
    fn is_old_or_accepted_bug(&self, group: &Group<'_>, report: &Report) -> bool {
        let verdict = group.main().verdict.min(Verdict::Real);
        let proven = || group.entries.iter().filter(|entry| entry.verdict > Verdict::Suspected);
        let had = |new: &&Finding| {
            (self.other_old_findings.iter()).any(|old| old.verdict >= verdict && is_same_bug(old, new))
        };
        let accepts = |baseline: &Arc<Baseline>| {
            let new = baseline.new_findings(&report.findings);
            !proven().any(|entry| new.contains(entry))
        };
        proven().any(had) || self.baselines.iter().any(accepts)
    }

    /// Whether a `known` or suppressed concurrency bug explains the new build's failure under the default schedule.
    fn is_failure_caused_by_known_bug(&self, known: &[&Group<'_>], report: &Report) -> bool {
        let Some(DefaultScheduleFailure { harm, .. }) = &self.failure else {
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
    pub fn mark_unknown_if_not_terminating(&self, result: &mut VerificationResult) {
        let is_bounded = result.stats.remaining.contains(&Remaining::BoundedRuns);
        let is_open = matches!(result.answer, FixStatus::NotReproduced | FixStatus::Unknown);
        // The budget can end before a hang is proven.
        let hangs = result.answer == FixStatus::Unknown
            && self.failure.iter().any(|failure| failure.harm.kind == HarmKind::Hang);
        if self.must_end && is_open && (is_bounded || hangs || self.stopped_after.is_some() && !result.complete) {
            (result.answer, result.complete) = (FixStatus::Unknown, false);
            result.reason = Some(VerificationObstacle::Endless(self.stopped_after));
            result.no_longer_ends = self.had_passing_run;
        }
    }
}

fn reports_failure_in_every_run(notice: &Notice, old: &Harm) -> bool {
    match notice {
        Notice::Baseline(DefaultScheduleNotice::AllFail { harm, .. }) => harm.kind == old.kind,
        Notice::Baseline(DefaultScheduleNotice::ExitStatus { status, .. }) => {
            old.kind == HarmKind::ExitStatus && old.detail.rsplit(' ').next() == Some(&status.to_string())
        }
        _ => false,
    }
}

/// Whether `new` looks like the bug `old` in edited code: a race on the same object, the same failure, or a deadlock in the same function.
fn looks_like_same_bug(old: &Finding, new: &Finding) -> bool {
    let object = |finding: &Finding| {
        let object = finding.object.as_ref()?;
        let allocated = user_frame(&object.allocated).map(Frame::bare_function_name);
        let variable = finding.member().map(String::from);
        variable.or(allocated.map(|function| format!("{function}+{}", object.offset)))
    };
    let failure = |finding: &Finding| {
        let end = finding.ended_at.as_ref().and_then(|end| user_frame(&end.stack));
        Some((finding.harm.as_ref()?.kind, end.map(Frame::bare_function_name)))
    };
    let is_stuck = |finding: &Finding| finding.accesses.is_empty() && !finding.threads.is_empty();
    object(old).is_some() && object(old) == object(new)
        || failure(old).is_some() && failure(old) == failure(new) && (!is_stuck(old) || have_common_function(old, new))
}

fn have_common_function(old: &Finding, new: &Finding) -> bool {
    !involved_user_functions(old).is_disjoint(&involved_user_functions(new))
}

/// The user's functions in which a finding's threads access memory, wait, misuse synchronisation or are preempted.
fn involved_user_functions(finding: &Finding) -> BTreeSet<String> {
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
    accesses.chain(others).map(|frame| frame.bare_function_name()).collect()
}
