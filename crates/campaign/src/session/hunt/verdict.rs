//! The figures of a hunt, and whether it is complete.

use super::accounting::Account;
use super::results::Judged;
use super::subject::Subject;
use crate::findings::describe::Names;
use crate::options::Extent;
use crate::predict::phase_one::PhaseOne;
use crate::program::context::Context;
use deadheat_confirm::Outcome;
use deadheat_confirm::candidate::Settled;
use deadheat_model::Verdict;
use deadheat_planner::{Effort, Progress};
use deadheat_report::completeness::{self, Search};
use deadheat_report::finding::Finding;
use deadheat_report::stats::{AtomicityCandidate, Stats};
use deadheat_report::{Remaining, Stop};

/// An effort as reports name it.
pub(in crate::session) fn reported(effort: Effort) -> completeness::Effort {
    match effort {
        Effort::Quick => completeness::Effort::Quick,
        Effort::Normal => completeness::Effort::Normal,
        Effort::Thorough => completeness::Effort::Thorough,
        Effort::Exhaustive => completeness::Effort::Exhaustive,
    }
}

impl Subject<'_> {
    pub(super) fn stats(
        &self,
        judged: &Judged,
        findings: &[Finding],
        account: Account,
        phase: &PhaseOne,
        progress: &Progress,
    ) -> Stats {
        let Judged { cases, rings, .. } = judged;
        let cases = || cases.iter().chain(&judged.suspects.cases);
        let settled =
            cases().filter(|c| c.settled.is_some()).count() + rings.iter().filter(|c| c.settled.is_some()).count();
        let candidates = cases().count() + rings.len();
        let done = settled == candidates && progress.is_finished && progress.is_quiet;
        let is_confirmed = matches!(self.options.extent, Extent::Confirm(_)) && settled == candidates;
        let hand_offs = cases().filter(|c| c.settled == Some(Settled::HandOff)).count();
        let beside_libraries = (judged.candidates.iter().zip(&judged.cases))
            .filter(|(candidate, case)| self.library_may_order(candidate) && case.settled.is_some() && case.hits == 0);
        let stopped = match () {
            () if self.interrupted() => Some(Stop::Interrupted),
            () if self.trouble().is_some() => self.trouble().map(Stop::Trouble),
            () if self.options.extent == Extent::Detect || done || is_confirmed || account.record.has_had_share => None,
            () if self.has_enough() => Some(Stop::FailFast),
            () if self.options.runs.is_some() => Some(Stop::Tries),
            () => Some(Stop::Budget),
        };
        let [ended_by_budget, ended_by_runs] = [Stop::Budget, Stop::Tries].map(|stop| (stopped == Some(stop)).into());
        let mut stats = Stats {
            runs: self.stage.runs(),
            schedules: phase.schedules,
            candidates: candidates as u32,
            causes: judged.causes as u32,
            settled: settled as u32,
            untried: cases().filter(|c| c.tries == 0 && c.settled.is_none()).count() as u32,
            inconclusive: phase.inconclusive
                + self.log.stopped_runs.get()
                + cases().map(|c| c.inconclusive).sum::<u32>()
                + rings.iter().map(|c| c.inconclusive).sum::<u32>(),
            suppressed: self.suppressed.borrow_mut().count(),
            stopped,
            plain_seconds: self.baseline.native_elapsed.as_secs_f64(),
            plain_runs: self.options.plain,
            plain_failures: self.first_runs.native_failures,
            first_failure: self.first_failure(),
            harmless: self.harmless(progress, phase),
            search: Search {
                quiet_schedules: progress.quiet,
                hand_offs: hand_offs as u32,
                beside_libraries: beside_libraries.count() as u32,
                weak_runs: progress.stale_runs,
                stale_reads: progress.stale_reads,
                edges: progress.edges.edges,
                edges_reversed: progress.edges.reversed,
                edges_forced: progress.edges.forced,
                occurrences: progress.edges.occurrences,
                occurrences_tested: progress.edges.occurrences_tested,
                edges_in_runtime: progress.edges.in_runtime,
                operations_skipped: progress.edges.operations_skipped,
                ended_by_budget,
                ended_by_runs,
                ..Search::default()
            },
            ..Stats::default()
        };
        // `detect` and `confirm` do only a part of a hunt, so they give no verdict.
        if self.options.extent == Extent::Hunt {
            let mut remaining = self.remaining(&stats, judged, phase, progress);
            remaining.extend(account.remaining);
            let count = findings.iter().filter(|finding| finding.unproven.is_some()).count() as u32;
            remaining.extend((count > 0).then_some(Remaining::UnprovenRaces { count }));
            if !self.baseline.has_one_schedule() {
                let is_proven = findings.iter().any(|finding| finding.verdict >= Verdict::Real);
                let has_findings = stats.suppressed > 0
                    || count > 0
                    || findings.iter().any(|finding| finding.verdict > Verdict::Suspected);
                let executions = self.executions(progress.executions.as_ref(), phase, has_findings);
                let is_lacking = self.options.requires_exhaustive && !is_proven && executions.shortfall.is_some();
                remaining.extend(is_lacking.then_some(Remaining::NotExhaustive { count: 1 }));
                stats.executions = Some(executions);
            }
            stats.conclude(account.record, remaining);
            stats.effort = Some(reported(self.options.effort));
            stats.disabled = self.disabled_searches(phase);
        }
        stats
    }

    /// Why the hunt is incomplete; nothing if it is complete.
    fn remaining(&self, stats: &Stats, judged: &Judged, phase: &PhaseOne, progress: &Progress) -> Vec<Remaining> {
        let pairs = judged.cases.iter().chain(&judged.suspects.cases);
        let pairs = pairs.filter(|case| case.settled.is_none() && case.shown.is_none());
        let rings = judged
            .rings
            .iter()
            .filter(|case| case.settled.is_none() && case.shown.is_none());
        let untried = (pairs.count() + rings.count() + self.undecided_stalls(judged)) as u32;
        let (quiet, untested) = (progress.is_quiet, progress.untested);
        let is_cut = !progress.is_finished && !self.has_enough() && !self.interrupted() && self.trouble().is_none();
        let is_enumerating =
            self.options.effort == Effort::Exhaustive && progress.executions.is_some_and(|made| !made.is_finished);
        let (has_executions_left, is_cut) = (is_cut && is_enumerating, is_cut && !is_enumerating);
        let reasons = [
            (has_executions_left, Remaining::Executions),
            (untried > 0, Remaining::UntriedCandidates { count: untried }),
            (
                // An interrupt stops the runs under way too; a higher limit would not help them.
                stats.inconclusive > 0 && !self.interrupted(),
                Remaining::StoppedRuns {
                    count: stats.inconclusive,
                },
            ),
            (self.is_disturbed(), Remaining::SharedFiles),
            (
                self.baseline.is_bounded() && self.has_baseline(),
                Remaining::BoundedRuns,
            ),
            (is_cut && quiet && progress.has_stale_reads_left, Remaining::StaleReads),
            (is_cut && quiet && untested + untried == 0, Remaining::RandomSchedules),
            (untested > 0, Remaining::UntestedEdges { count: untested }),
            (!quiet, Remaining::NotQuiet { quiet: progress.quiet }),
            (phase.limits.cut_detection(), Remaining::DetectionLimit),
            (phase.limits.lost_control(), Remaining::UncontrolledExec),
            (self.interrupted(), Remaining::Interrupted),
            (self.has_enough(), Remaining::FailFast),
            (self.trouble().is_some(), Remaining::Error),
        ];
        reasons
            .into_iter()
            .filter_map(|(applies, reason)| applies.then_some(reason))
            .collect()
    }

    fn harmless(&self, progress: &Progress, phase: &PhaseOne) -> Vec<AtomicityCandidate> {
        let context = Context::of(&self.baseline.run.records, 0);
        let mut names = Names::new(&phase.sites);
        let named = progress
            .harmless_groups
            .iter()
            .filter(|_| self.baseline.always_fails().is_none())
            .map(|(stack, tries)| AtomicityCandidate {
                stack: names.of(&context).stack(stack, false),
                tries: *tries,
            });
        named.collect()
    }

    /// The first run that ended badly, whatever other schedules lead to.
    fn first_failure(&self) -> Option<u64> {
        // An exit status that all ordinary runs have may be the one that is meant.
        let always = self
            .baseline
            .always_fails()
            .filter(|end| !matches!(end, Outcome::Exit(_)));
        self.stage.ends.first(|end| match end {
            Outcome::Deadlock => true,
            Outcome::Hang => self.stage.hangs_for_good(),
            _ => self.baseline.harm(end).is_some() || always.is_some_and(|bad| bad.alike(end)),
        })
    }
}
