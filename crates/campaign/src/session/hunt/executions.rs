//! Takes in the runs of the exhaustive search. A run that shows something becomes an ordinary schedule, and is judged like any other.

use super::findings::Findings;
use super::search_runs::SearchRuns;
use super::subject::Subject;
use crate::predict::detection::{Detection, Examined, Passes};
use crate::predict::phase_one::PhaseOne;
use deadheat_confirm::weak::choices;
use deadheat_confirm::{Outcome, RunError};
use deadheat_dpor::Progress;
use deadheat_model::execution::{Cut, Obstacle};
use deadheat_model::weak::MemoryModel;
use deadheat_planner::Effort;
use deadheat_report::Notice;
use deadheat_report::executions::{Executions, Shortfall};

impl SearchRuns<'_> {
    /// Hands a run to the judge if it shows something. Returns whether it failed or had a race.
    pub(super) fn take_execution(
        &mut self,
        subject: &Subject<'_>,
        findings: &mut Findings,
        mut detection: Detection,
    ) -> Result<bool, RunError> {
        let (first, outcome) = (&detection.first, Outcome::of(&detection.first));
        if let Some(Cut::Obstacle(Obstacle::UnlistedCall(name))) =
            first.records.log.as_ref().and_then(|log| log.cut.as_ref())
        {
            let notice = Notice::UnlistedCall(name.as_str().into());
            let is_asked_for = subject.options.effort == Effort::Exhaustive || subject.options.requires_exhaustive;
            if is_asked_for {
                subject.note_once(notice);
            }
        }
        let has_race = detection
            .listings
            .iter()
            .any(|listing| listing.run.records.pairs.iter().any(|pair| pair.precise));
        let has_failed = has_race
            || first
                .records
                .misuses
                .iter()
                .any(|misuse| !misuse.record.kind.is_hazard())
            || first.records.freed_twice
            || outcome.inconclusive()
            || !first.records.ended_early && subject.baseline.harm(&outcome).is_some();
        if !has_failed {
            detection.runs().for_each(|run| findings.phase.limits.add(run));
        } else if detection.plan.extension.weak.is_some() {
            if subject.options.memory_model == MemoryModel::Tso {
                detection = subject.under_tso(detection)?;
            }
            findings
                .weak
                .take_in(subject, &detection, &findings.races, &findings.phase)?;
        } else {
            self.take_detection(subject, findings, detection, false)?;
        }
        Ok(has_failed)
    }
}

impl Subject<'_> {
    /// The same run under `tso` if the store buffers allow it, so that minimisation keeps to that model.
    fn under_tso(&self, detection: Detection) -> Result<Detection, RunError> {
        let mut plan = detection.plan.clone();
        plan.extension
            .weak
            .iter_mut()
            .for_each(|weak| weak.model = MemoryModel::Tso);
        let again = Detection::run(self.executor(), plan, Passes::ReadsFrom, &Examined::default())?;
        Ok(if choices(&again.first) == choices(&detection.first) {
            again
        } else {
            detection
        })
    }

    /// Why the executions cannot be enumerated, if that is known before any run for it.
    pub(super) fn cannot_enumerate(&self, phase: &PhaseOne) -> Option<Shortfall> {
        match () {
            () if !self.searches() || self.options.functions.is_some() => Some(Shortfall::NotTried),
            () if self.baseline.always_fails().is_some() => Some(Shortfall::Failure),
            () if self.baseline.is_bounded() => Some(Shortfall::TooLong),
            () if self.stage.has_client() || self.baseline.run.records.processes.len() > 1 => Some(Shortfall::External),
            () if !self.without_stale_reads(phase).is_empty() => Some(Shortfall::UnseenCode),
            () => None,
        }
    }

    /// What the exhaustive search has covered.
    pub(super) fn executions(&self, progress: Option<&Progress>, phase: &PhaseOne, has_findings: bool) -> Executions {
        let made = progress.copied().unwrap_or_default();
        let shortfall = match made.obstacle {
            _ if has_findings || made.failed > 0 || self.baseline.fails_natively().is_some() => {
                Some(Shortfall::Failure)
            }
            _ if progress.is_none() => Some(self.cannot_enumerate(phase).unwrap_or(Shortfall::NotTried)),
            Some(Obstacle::TooLong) => Some(Shortfall::TooLong),
            Some(Obstacle::External) => Some(Shortfall::External),
            Some(Obstacle::UnseenCode) => Some(Shortfall::UnseenCode),
            Some(Obstacle::Unmodelled | Obstacle::UnlistedCall(_)) => Some(Shortfall::Unmodelled),
            Some(Obstacle::MixedSizes) => Some(Shortfall::MixedSizes),
            Some(Obstacle::Loop) => Some(Shortfall::Loop),
            None if phase.limits.hides_order() => Some(Shortfall::UnseenCode),
            None if made.diverged > 0 => Some(Shortfall::Diverged),
            None => (!made.is_finished).then_some(Shortfall::Unfinished),
        };
        let is_covered = matches!(shortfall, Some(Shortfall::Unfinished | Shortfall::Diverged));
        Executions {
            count: made.executions,
            estimate: made.estimate,
            memory_model: self.options.memory_model.into(),
            max_spurious: self.options.max_spurious,
            spin_loops: made.spin_loops,
            has_long_timeouts: made.reached.long_timeout,
            limits_stale_reads: made.reached.stale_rounds,
            preemptions: made.preemptions.filter(|_| is_covered),
            diverged: made.diverged,
            shortfall,
            was_asked_for: self.options.effort == Effort::Exhaustive || self.options.requires_exhaustive,
            searches: 1,
            shards: self.options.shard.map_or(1, |shard| shard.count),
        }
    }
}
