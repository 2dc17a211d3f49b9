//! Finds the shortest stall of threads with which a check still fails.
//!
//! A random schedule lets many sleeps and timeouts expire early, and most of them do not matter to its failure. Minimising its thread
//! switches removes those. A different stall may be shorter than the ones that remain, so the plans that showed the failure are then run
//! again with a lower limit on stalls, for as long as one of them still fails.

use super::{Minimiser, Showing};
use crate::outcome::bad_end::BadEnd;
use crate::outcome::log::Example;
use crate::outcome::stall::{TOLERATED_NS, has_long_stall, stall_ms, stall_ns, stall_size};
use crate::run::{Run, RunError};
use crate::verdict::failure::happened;
use crate::verdict::judge::Judge;
use crate::verdict::proof::Proof;
use deadheat_wire::extension::StallLimit;
use deadheat_wire::plan::Plan;
use std::sync::Arc;

/// The maximum number of times that the stall limit is lowered. Each time it is set 1/`STEP_DIVISOR` below the shortest known stall.
const MAX_ROUNDS: u32 = 4;
const STEP_DIVISOR: u64 = 8;
/// The minimum number of runs that lowering the stall limit once takes. That seldom changes more than the reported stall, so it is skipped
/// if runs are expensive.
const RUNS_PER_ROUND: u32 = 4;

impl Minimiser<'_> {
    /// The proof with the shortest stall that can be derived from these example runs of a failure, or `known` if its stall is shorter. The
    /// resulting stall may be short enough that programs have to tolerate it.
    pub fn shortest_stall(
        &self,
        judge: Judge<'_>,
        (end, examples): (&BadEnd, &[Arc<Example>]),
        known: Option<Proof>,
    ) -> Result<Option<Proof>, RunError> {
        let (showing, mut best) = (Showing::Ends(end.clone()), known);
        for Example { plan, run } in examples.iter().map(|example| &**example) {
            let improves = |best: &Proof| stall_size(run) < stall_size(&best.run) && plan.extension.weak.is_none();
            let limit = judge.stall_limit(run);
            // The same switches may do without the stall, where the policy that chose them takes another course.
            if !(self.stop)()
                && let Some(minimal) = self.minimise(&judge.limited(plan, limit), run, &showing)?
                && !has_long_stall(&minimal.proof.run)
            {
                return self.repeated(judge, &minimal.proof.plan, &minimal.proof.run, &showing);
            }
            if best.as_ref().is_none_or(improves) {
                best = self.measured(judge, plan, run, &showing)?.or(best);
            }
        }
        for _ in 0..MAX_ROUNDS.min(self.runs / RUNS_PER_ROUND) {
            let Some(known) = best.as_ref().filter(|known| has_long_stall(&known.run)) else {
                break;
            };
            match self.shorter(judge, examples, stall_ns(&known.run), &showing)? {
                Some(shorter) => best = Some(shorter),
                None => break,
            }
        }
        Ok(best)
    }

    /// Reruns the plans of the examples, and returns the proof of a run that shows the failure with a stall well below `known_ns`.
    fn shorter(
        &self,
        judge: Judge<'_>,
        examples: &[Arc<Example>],
        known_ns: u64,
        showing: &Showing,
    ) -> Result<Option<Proof>, RunError> {
        let ns = (known_ns - known_ns / STEP_DIVISOR).max(TOLERATED_NS);
        for example in examples.iter().take_while(|_| !(self.stop)()) {
            let limit = judge.stall_limit(&example.run);
            let plan = judge.limited(&example.plan, StallLimit { ns, ..limit });
            let run = self.executor.run(&plan)?;
            if showing.by(&run) && stall_ns(&run) <= ns {
                return self.repeated(judge, &plan, &run, showing);
            }
        }
        Ok(None)
    }

    /// Like [`Self::repeated`], but if the program works until deadlines, the run is first made again without counting work as a stall.
    fn measured(&self, judge: Judge<'_>, plan: &Plan, run: &Run, showing: &Showing) -> Result<Option<Proof>, RunError> {
        let limit = judge.stall_limit(run);
        if limit.fast_steps > 0 {
            return self.repeated(judge, plan, run, showing);
        }
        let plan = judge.limited(plan, StallLimit { ns: u64::MAX, ..limit });
        let run = self.executor.run(&plan)?;
        match showing.by(&run) {
            true => self.repeated(judge, &plan, &run, showing),
            false => Ok(None),
        }
    }

    /// Returns a proof if the run can be reproduced, minimised unless that makes its stall longer. If runs are very long, a failure that
    /// depends on a timing assumption is not minimised.
    fn repeated(&self, judge: Judge<'_>, plan: &Plan, run: &Run, showing: &Showing) -> Result<Option<Proof>, RunError> {
        let Some(mut shown) = happened(judge.executor, plan, run)? else {
            return Ok(None);
        };
        if !(self.stop)()
            && (self.runs > 1 || !has_long_stall(run))
            && let Some(minimal) = self.minimise(plan, run, showing)?
            && (!has_long_stall(&minimal.proof.run) || stall_ms(&minimal.proof.run) <= stall_ms(run))
        {
            shown.replace_run(minimal.into());
        }
        Ok(Some(shown))
    }
}
