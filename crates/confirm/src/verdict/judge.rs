//! Phase 2: the verdict on a candidate (RaceFuzzer, PLDI 2008, section 2 and algorithm 1).
//!
//! Each try is a run under the race-directed policy with the next seed. What we add to the paper: a hit
//! counts only once its run was repeated with the same schedule hash; harm is laid to a pair only if the
//! other order of one meeting, from the same prefix and with the same policy afterwards, is clean, and so is the
//! run with nothing but that order changed (`cause.rs`); a bad run whose other order is bad too is a finding of its own. Both orders are continued in two ways: by the same
//! random policy (the meeting is flipped), and, in the first tries, by an ordinary schedule (`orders.rs`),
//! since a program that races often is seldom clean under a policy that makes it race all the time. Tries
//! depend only on the candidate and the seed, never on what else runs.

use crate::baseline::Baseline;
use crate::outcome::Outcome;
use crate::run::{Run, RunError};
use crate::stage::Executor;
use crate::verdict::candidate::{Case, Rules, flipped, meetings};
use crate::verdict::hang;
use crate::verdict::orders;
use crate::verdict::proof::repeat;
use deadheat_model::{Evidence, SiteKind};
use deadheat_wire::plan::{Mode, Plan, Targets};

/// A hit that does not repeat is looked for again this often.
const UNREPEATED: u32 = 3;

/// The plan with statements that read and write apart or whole.
pub(crate) fn with_torn(plan: &Plan, torn: bool) -> Plan {
    let mut plan = plan.clone();
    if let Mode::Confirm(targets) = &mut plan.mode {
        targets.torn = torn;
    }
    plan
}

/// The judge of one program.
#[derive(Clone, Copy)]
pub struct Judge<'a> {
    /// Starts runs.
    pub executor: Executor<'a>,
    /// The ordinary runs.
    pub baseline: &'a Baseline,
    /// How to try.
    pub rules: &'a Rules,
}

impl Judge<'_> {
    /// Tries the case until it had `until` tries or is settled, or `stop` says so.
    pub fn advance(&self, case: &mut Case, until: u32, stop: &dyn Fn() -> bool) -> Result<(), RunError> {
        while case.settled.is_none() && case.tries < until && !stop() {
            self.attempt(case)?;
            self.prove_after_other_race(case)?;
            case.settle(self.rules);
        }
        Ok(())
    }

    /// One directed run beside the case's tries, for a proof alone: the pair is not watched after it has met. Only a run that
    /// shows it counts as a try. If the program `may_not_end`, a stopped run is repeated up to its last observation.
    pub fn prove(&self, case: &mut Case, may_not_end: bool) -> Result<(), RunError> {
        let once = Targets {
            once: true,
            ..case.targets.clone()
        };
        let plan = self.rules.directed(&once, 0);
        let (plan, run) = match self.executor.try_run(&plan)? {
            Some(run) if may_not_end => self.with_end(plan, run)?,
            Some(run) => (plan, run),
            None => return Ok(()),
        };
        if !Outcome::of(&run).inconclusive() && self.credit(case, &plan, &run)? {
            (case.tries, case.reached) = (case.tries + 1, true);
            case.note_directed(&plan, (&run, &self.baseline.run), true, true);
        }
        Ok(())
    }

    /// Counts a run that shows the pair as a hit, and takes it as the proof unless a better one is known. Returns whether it is one.
    pub(super) fn credit(&self, case: &mut Case, plan: &Plan, run: &Run) -> Result<bool, RunError> {
        let met = meetings(&case.targets, run).next().is_some();
        let is_hit = met || case.unordered(run).is_some();
        (case.met, case.hits) = (case.met + u32::from(met), case.hits + u32::from(is_hit));
        if is_hit && (case.shown.as_ref()).is_none_or(|shown| shown.evidence == Evidence::Unordered && met) {
            self.show(case, plan, run)?;
        }
        Ok(is_hit)
    }

    fn attempt(&self, case: &mut Case) -> Result<(), RunError> {
        let plan = self.rules.try_plan(case);
        let run = self.executor.try_run(&plan)?;
        case.tries += 1;
        let Some(run) = run else {
            case.inconclusive += 1;
            return Ok(());
        };
        let outcome = Outcome::of(&run);
        case.note_unseen(&run);
        let ended = run.records.ended.as_ref();
        case.reached |= ended.is_none_or(|e| e.target_hits > 0) || !run.records.meetings.is_empty();
        if outcome.inconclusive() {
            case.inconclusive += 1;
            return Ok(());
        }
        if outcome == Outcome::Hang && case.hang_lasts.is_none() {
            let lasts = hang::lasts(self.executor, &plan, &run)? == Some(true);
            case.hang_lasts = Some(lasts);
            if !lasts {
                case.inconclusive += 1;
                return Ok(());
            }
        }
        let met = meetings(&case.targets, &run).next().is_some();
        let hit = met || case.unordered(&run).is_some();
        case.met += u32::from(met);
        case.hits += u32::from(hit);
        let harm = self.baseline.harm(&outcome);
        case.note_directed(&plan, (&run, &self.baseline.run), hit, met || harm.is_some());
        if let Some(harm) = harm {
            if case.harm.is_none() || !met {
                self.weigh(case, &plan, &run, harm)?;
            }
        }
        // The proof comes first: looking for harm takes a dozen runs, in which the budget may end.
        let better = case
            .shown
            .as_ref()
            .is_none_or(|s| s.evidence == Evidence::Unordered && met);
        if hit && better && case.harm.is_none() && case.unrepeated < UNREPEATED {
            self.show(case, &plan, &run)?;
        }
        if met && case.harm.is_none() && case.tries <= self.rules.ordered() {
            self.both_orders(case, &plan, &run)?;
            if case.harm.is_none() {
                self.torn(case, &plan, &run)?;
            }
        }
        Ok(())
    }

    /// Lets the first and the last meeting of a run go either way, and the run then go on as an ordinary
    /// one. Harm in one order alone is laid to the pair.
    fn both_orders(&self, case: &mut Case, plan: &Plan, run: &Run) -> Result<(), RunError> {
        let ends = orders::ends(&case.targets, run);
        let ways = ends.iter().flat_map(|m| [(*m, false), (*m, true)]);
        for (meeting, interrupted) in ways {
            let plans = [true, false].map(|first| orders::plan(plan, run, meeting, first, interrupted));
            let runs = [self.executor.run(&plans[0])?, self.executor.run(&plans[1])?];
            let outcomes = [Outcome::of(&runs[0]), Outcome::of(&runs[1])];
            let turned = match (
                orders::resolved(&runs[0], run, meeting),
                orders::resolved(&runs[1], run, meeting),
            ) {
                (Some(a), Some(b)) => a != b,
                _ => false,
            };
            if !turned || outcomes.iter().any(Outcome::inconclusive) {
                continue;
            }
            let [first, second] = &outcomes;
            let harms = [
                self.baseline.harm_beside(first, second),
                self.baseline.harm_beside(second, first),
            ];
            let (bad, harm) = match harms {
                [Some(harm), None] => (0, harm),
                [None, Some(harm)] => (1, harm),
                _ => continue,
            };
            if self.decides(case, &plans[bad], &runs[bad], meeting.number)?
                && self.attribute(case, (&plans[bad], &runs[bad]), &runs[1 - bad], meeting.number, harm)?
            {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Lets a statement that reads and writes come apart at the first and the last meeting of a run: the other access
    /// comes between its read and its write. Harm in that, and none in the same run with the statement whole, is laid
    /// to the pair.
    fn torn(&self, case: &mut Case, plan: &Plan, run: &Run) -> Result<(), RunError> {
        for meeting in orders::ends(&case.targets, run) {
            for arriving_first in [true, false] {
                let (held, between) = match arriving_first {
                    true => (&meeting.postponed, &meeting.arriving),
                    false => (&meeting.arriving, &meeting.postponed),
                };
                // A read between the two is one before or after both.
                if held.access.kind != SiteKind::ReadWrite || !between.access.kind.writes() {
                    continue;
                }
                let whole = orders::plan(plan, run, meeting, arriving_first, false);
                let apart = with_torn(&whole, true);
                let bad = self.executor.run(&apart)?;
                let outcome = Outcome::of(&bad);
                let came = meetings(&case.targets, &bad).find(|m| m.torn);
                let (Some(harm), Some(came)) = (self.baseline.harm(&outcome), came) else {
                    continue;
                };
                let number = came.number;
                let other = self.executor.run(&whole)?;
                let end = Outcome::of(&other);
                if end.inconclusive() || self.baseline.harm(&end).is_some() {
                    continue;
                }
                if self.attribute(case, (&apart, &bad), &other, number, harm)? {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Takes a hit as the proof of the pair, with the other order beside it.
    pub(crate) fn show(&self, case: &mut Case, plan: &Plan, run: &Run) -> Result<(), RunError> {
        let meeting = meetings(&case.targets, run).next().map(|m| m.number);
        let evidence = meeting.map_or(Evidence::Unordered, |_| Evidence::Created);
        // A replay of a run that varies recognises the pair by its plan.
        let of_pair_alone = matches!(&plan.mode, Mode::Confirm(of) if (&of.first, &of.second) == (&case.targets.first, &case.targets.second));
        let meets_again = |again: &Run| of_pair_alone && meeting.is_some() && meetings(&case.targets, again).next().is_some();
        let Some(mut proof) = repeat(self.executor, plan, run)?.and_then(|repeated| repeated.proof(evidence, meets_again)) else {
            case.unrepeated += 1;
            return Ok(());
        };
        if let Some(number) = meeting {
            (proof.meeting, proof.other) = (meeting, self.other_order(&case.targets, plan, run, number)?);
        }
        case.shown = Some(proof);
        Ok(())
    }

    /// The run with one meeting resolved the other way, if it was.
    pub(super) fn other_order(
        &self,
        pair: &Targets,
        plan: &Plan,
        run: &Run,
        number: u32,
    ) -> Result<Option<Run>, RunError> {
        let Some(other) = self.executor.try_run(&flipped(plan, number))? else {
            return Ok(None);
        };
        let of_pair = |r: &Run| {
            let own = meetings(pair, r).find(|m| m.number == number);
            // Each process has numbers of its own.
            own.map(|m| (r.records.name(m.process), m.arriving_first))
        };
        let turned = matches!((of_pair(run), of_pair(&other)), (Some(a), Some(b)) if a.0 == b.0 && a.1 != b.1);
        Ok(turned.then_some(other))
    }
}
