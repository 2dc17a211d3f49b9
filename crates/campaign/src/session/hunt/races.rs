//! The candidates of a hunt, and the proofs of those that detection has left unordered.

use super::proving::Trials;
use super::stored::aim_at_meeting;
use super::subject::Subject;
use crate::findings::describe::Names;
use crate::options::Extent;
use crate::predict::candidate::Candidate;
use crate::predict::phase_one::PhaseOne;
use crate::prove::allocation::{self, ProofEnd};
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Account, Case, RunError};
use deadheat_model::Verdict;
use deadheat_planner::{Allowance, Cost, Effort, Scope};
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// Candidates that get a directed run at once, when the first proof ends the hunt or nothing else can prove them.
const DIRECTED_PER_BATCH: usize = 4;

/// A directed run for a proof alone.
type Prove = fn(Judge<'_>, &mut Case) -> Result<(), RunError>;

/// See the module. Candidates and cycles are named by their fingerprints.
#[derive(Default)]
pub(super) struct Races {
    /// The latest ranking.
    pub trials: Trials,
    /// The cases between two rankings, with whether their candidates were precise.
    pub kept: HashMap<String, (Case, bool)>,
    pub kept_cycles: HashMap<String, CycleCase>,
    /// The candidates of the first run.
    pub first: HashSet<String>,
    /// Candidates that had an attempt at a proof, with whether they were precise then.
    attempts: HashSet<(String, bool)>,
    /// Whether [`Races::try_library_pairs`] has stood in for the first tries of those.
    pub has_tried_library_pairs: bool,
    /// The time of the directed runs that were meant as proofs and proved nothing.
    pub failed_tries: Duration,
    /// The revision of the candidates at the last such attempt.
    revision: u32,
}

impl Races {
    pub fn note_first_run(&mut self, phase: &PhaseOne) {
        let unordered = phase.candidates.iter().filter(|candidate| !candidate.is_ordered);
        self.first.extend(unordered.map(Candidate::fingerprint));
    }

    /// Whether some candidate waits for [`Races::prove_new`].
    pub fn has_new(&self, phase: &PhaseOne) -> bool {
        self.revision != phase.candidates.revision()
    }

    pub fn is_proven(&self, candidate: &Candidate) -> bool {
        let is_same = |other: &Candidate| (&other.first, &other.second) == (&candidate.first, &candidate.second);
        let mut ranked = self.trials.candidates.iter().zip(&self.trials.cases);
        let kept = self.kept.get(&candidate.fingerprint());
        kept.is_some_and(|(case, _)| case.shown.is_some())
            || ranked.any(|(other, case)| case.shown.is_some() && is_same(other))
    }

    /// The case of a candidate. One without a proof starts again if its candidate has become precise.
    pub fn case(&self, subject: &Subject<'_>, candidate: &Candidate, phase: &PhaseOne) -> Case {
        match self.kept.get(&candidate.fingerprint()) {
            Some((case, precise)) if case.shown.is_some() || *precise == candidate.precise => case.clone(),
            _ => subject.stored_case(candidate, phase),
        }
    }

    /// Tries to prove the candidates of a run that was stopped.
    pub(super) fn prove_stopped(&mut self, subject: &Subject<'_>, phase: &PhaseOne) -> Result<(), RunError> {
        match subject.options.extent {
            Extent::Detect => Ok(()),
            _ => self.prove_with(
                subject,
                subject.judge(),
                phase,
                (true, ProofEnd::Early { whole_steps: None }),
                |judge, case| judge.prove_by_meeting(case),
            ),
        }
    }

    /// Tries to prove the candidates that are new or have become precise.
    pub(super) fn prove_new(
        &mut self,
        subject: &Subject<'_>,
        phase: &PhaseOne,
        scope: Scope,
        directs: bool,
        end: ProofEnd,
    ) {
        let rules = Rules {
            plan: scope.apply(subject.rules.plan.clone()),
            ..subject.rules.clone()
        };
        let judge = Judge {
            rules: &rules,
            ..subject.judge()
        };
        if let Err(error) = self.prove_with(subject, judge, phase, (directs, end), |judge, case| judge.prove(case)) {
            subject.note_error(error);
        }
    }

    /// With `directs`, a few candidates also get a directed run, which `prove` makes.
    fn prove_with(
        &mut self,
        subject: &Subject<'_>,
        judge: Judge<'_>,
        phase: &PhaseOne,
        (directs, end): (bool, ProofEnd),
        prove: Prove,
    ) -> Result<(), RunError> {
        self.revision = phase.candidates.revision();
        let unordered = phase
            .candidates
            .iter()
            .filter(|c| !c.is_ordered && (c.precise || directs));
        let mut new: Vec<Candidate> = unordered
            .filter(|c| !subject.options.earlier.has(c) && self.attempts.insert((c.fingerprint(), c.precise)))
            .cloned()
            .collect();
        subject.suppress(&mut new, &mut Vec::new(), phase);
        new.sort_by_key(|c| !c.precise);
        let mut cases: Vec<Case> = new.iter().map(|c| self.case(subject, c, phase)).collect();
        let (stop, ends_early) = (subject.stopper(), end != ProofEnd::Whole);
        if ends_early {
            allocation::prove_unordered(judge, &mut cases, end, &stop)?;
        }
        allocation::prove_unordered(judge, &mut cases, ProofEnd::Whole, &stop)?;
        let rest = match ends_early {
            true => Scope::Beginning.apply(judge.rules.plan.clone()),
            false => judge.rules.plan.clone(),
        };
        // A long test may know a race from its own beginning, whose finding this one replaces.
        let has_channel = |(candidate, case): &(&Candidate, &mut Case)| {
            candidate.channel.is_some() && case.shown.is_some() && (ends_early || !subject.is_known(candidate))
        };
        for (_, case) in new.iter().zip(&mut cases).filter(has_channel) {
            if !stop() && !subject.options.is_enough(Verdict::Real) {
                judge.test_sequence(case, &rest)?;
            }
        }
        subject.report_proofs(&new, &cases, phase);
        let open = |(_, case): &(&Candidate, &mut Case)| case.shown.is_none() && case.settled.is_none();
        // Beside code that the runtime cannot follow, only a directed run can prove a race.
        let needs_meeting = cases.iter().any(|case| !case.targets.unordered);
        let tried = if directs || needs_meeting {
            DIRECTED_PER_BATCH
        } else {
            0
        };
        for (candidate, case) in new.iter().zip(&mut cases).filter(open).take(tried) {
            if !stop() {
                prove(judge, case)?;
                subject.report_proofs(std::slice::from_ref(candidate), std::slice::from_ref(case), phase);
            }
        }
        self.keep_proven(subject, phase, &new, cases);
        Ok(())
    }

    /// Tries to prove the pairs of a long test that a prebuilt library may order. They are many and few of them race, so their whole tries
    /// wait for the test's share. Until then, each gets tries in the beginning, and all share two whole runs. `whole` is the cost of one.
    pub(super) fn try_library_pairs(
        &mut self,
        subject: &Subject<'_>,
        phase: &PhaseOne,
        whole: Cost,
    ) -> Result<(), RunError> {
        let is_due =
            |c: &&Candidate| subject.library_may_order(c) && !self.is_proven(c) && !subject.options.earlier.has(c);
        let mut due = Vec::from_iter(phase.candidates.iter().filter(is_due).cloned());
        subject.suppress(&mut due, &mut Vec::new(), phase);
        let mut cases = Vec::from_iter(due.iter().map(|c| self.case(subject, c, phase)));
        let account = Account::default();
        let judge = Judge {
            executor: subject.executor().charging(&account),
            ..subject.judge()
        };
        let is_open = |case: &&mut Case| case.shown.is_none() && case.settled.is_none() && !subject.stop();
        let tries = Effort::Quick.least_tries(due.len());
        let alone = cases
            .iter_mut()
            .zip(&due)
            .filter(|(_, candidate)| !candidate.is_ordered_library_free());
        for case in alone.map(|(case, _)| case).filter(is_open) {
            judge.prove_in_tries(case, tries, |plan| Scope::Beginning.apply(plan))?;
            // If the start-up is most of a run, its beginning is no cheaper than the whole.
            self.has_tried_library_pairs |= account.spent() / Cost::from(tries) < whole / 2;
            if !self.has_tried_library_pairs && case.shown.is_none() {
                break;
            }
        }
        if let Some(Candidate { pair, .. }) = due.first().filter(|_| self.has_tried_library_pairs) {
            // Two pairs have a run each, which is better aimed than one that they share.
            let are_two = cases.iter_mut().filter(is_open).count() == 2;
            for (index, witness) in [&pair.first, &pair.second].into_iter().enumerate() {
                match Vec::from_iter(cases.iter_mut().filter(is_open)).as_mut_slice() {
                    [] => {}
                    [first, ..] if are_two && index == 0 => judge.prove_in_tries(first, 1, |plan| plan)?,
                    [.., last] if are_two => judge.prove_in_tries(last, 1, |plan| plan)?,
                    open => judge.prove_together(open, witness.access.thread)?,
                }
            }
        }
        subject.report_proofs(&due, &cases, phase);
        self.keep_proven(subject, phase, &due, cases);
        Ok(())
    }

    fn keep_proven(&mut self, subject: &Subject<'_>, phase: &PhaseOne, new: &[Candidate], cases: Vec<Case>) {
        let proven = subject.shown_races(new.iter().zip(&cases), phase);
        if !proven.is_empty()
            && let Err(error) = subject.store.together(|| subject.save_shown(proven))
        {
            subject.note_error(error);
        }
        for (candidate, mut case) in new.iter().zip(cases) {
            let is_spoilt = candidate.precise && case.shown.is_none() && case.seen.is_none() && !case.unseen.is_empty();
            if is_spoilt && subject.baseline.entered_libraries().next().is_some() {
                aim_at_meeting(&mut case, candidate);
            }
            if case.shown.is_some() || is_spoilt {
                self.kept.insert(candidate.fingerprint(), (case, candidate.precise));
            }
        }
    }
}

impl Subject<'_> {
    /// Whether a proven race gets further runs, for its failures and its other callers. With a price, a very long test gets only the proof,
    /// unless the session fails only on harm.
    pub(super) fn explains(&self, allowance: Allowance) -> bool {
        self.share.is_none() || !allowance.is_least() || self.options.fails_on > Verdict::Real
    }

    /// Hands the proven ones of these races to the session.
    pub(super) fn report_proofs(&self, candidates: &[Candidate], cases: &[Case], phase: &PhaseOne) {
        let mut names = Names::new(&phase.sites);
        let real = candidates.iter().zip(cases).filter(|(_, case)| case.shown.is_some());
        self.found(real.map(|(candidate, case)| names.race(candidate, case)));
    }
}
