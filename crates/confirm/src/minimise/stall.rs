//! Finds the shortest stall with which a test's check still fails. A stall is the time for which a runnable thread is held back while
//! sleeps and timeouts expire.
//!
//! A random schedule lets many sleeps and timeouts expire early, and most of them do not matter to its failure. Minimising its thread
//! switches removes those. A different stall may be shorter than the ones that remain, so the plans that showed the failure are then run
//! again with a lower limit on stalls, for as long as one of them still fails.

use super::{Minimiser, Showing};
use crate::outcome::bad_end::BadEnd;
use crate::outcome::log::Example;
use crate::outcome::stall::{TOLERATED_NS, has_long_stall, stall_ms, stall_ms_and_preemptions, thread_stall_ns};
use crate::run::{Run, RunError};
use crate::verdict::failure::happened;
use crate::verdict::judge::Judge;
use crate::verdict::proof::Proof;
use deadheat_wire::extension::StallLimit;
use deadheat_wire::plan::Plan;
use std::sync::Arc;

/// The maximum number of times that the limit on thread delays (stalls) is lowered. Each time it is set 1/`STALL_REDUCTION_DIVISOR` below the shortest
/// stall that is known to fail.
const MAX_STALL_LIMIT_REDUCTIONS: u32 = 4;
const STALL_REDUCTION_DIVISOR: u64 = 8;
/// The minimum number of runs that lowering the stall limit once takes. That seldom changes more than the reported stall, so it is skipped
/// if runs are expensive.
const MIN_RUNS_PER_REDUCTION: u32 = 4;

impl Minimiser<'_> {
    /// The proof with the shortest stall (delay of a thread) that can be derived from these example runs of a failure, or `known` if its
    /// stall is shorter. The resulting stall may be short enough that programs have to tolerate it.
    pub fn proof_with_shortest_stall(
        &self,
        judge: Judge<'_>,
        (end, examples): (&BadEnd, &[Arc<Example>]),
        known: Option<Proof>,
    ) -> Result<Option<Proof>, RunError> {
        let (showing, mut best) = (Showing::Ends(end.clone()), known);
        for Example { plan, run } in examples.iter().map(|example| &**example) {
            let improves = |best: &Proof| {
                stall_ms_and_preemptions(run) < stall_ms_and_preemptions(&best.run) && plan.extension.weak.is_none()
            };
            let limit = judge.stall_limit_for_run(run);
            // The same switches may do without the stall, where the policy that chose them takes another course.
            if !(self.stop)()
                && let Some(minimal) = self.minimise(&judge.plan_with_stall_limit(plan, limit), run, &showing)?
                && !has_long_stall(&minimal.proof.run)
            {
                return self.reproduce_and_minimise(judge, &minimal.proof.plan, &minimal.proof.run, &showing);
            }
            if best.as_ref().is_none_or(improves) {
                best = self.prove_with_measured_stall(judge, plan, run, &showing)?.or(best);
            }
        }
        for _ in 0..MAX_STALL_LIMIT_REDUCTIONS.min(self.runs / MIN_RUNS_PER_REDUCTION) {
            let Some(known) = best.as_ref().filter(|known| has_long_stall(&known.run)) else {
                break;
            };
            match self.find_shorter_stall(judge, examples, thread_stall_ns(&known.run), &showing)? {
                Some(shorter) => best = Some(shorter),
                None => break,
            }
        }
        Ok(best)
    }

    /// Reruns the plans of the examples, and returns the proof of a run that shows the failure with a stall well below `known_ns`.
    fn find_shorter_stall(
        &self,
        judge: Judge<'_>,
        examples: &[Arc<Example>],
        known_ns: u64,
        showing: &Showing,
    ) -> Result<Option<Proof>, RunError> {
        let ns = (known_ns - known_ns / STALL_REDUCTION_DIVISOR).max(TOLERATED_NS);
        for example in examples.iter().take_while(|_| !(self.stop)()) {
            let limit = judge.stall_limit_for_run(&example.run);
            let plan = judge.plan_with_stall_limit(&example.plan, StallLimit { ns, ..limit });
            let run = self.executor.run(&plan)?;
            if showing.by(&run) && thread_stall_ns(&run) <= ns {
                return self.reproduce_and_minimise(judge, &plan, &run, showing);
            }
        }
        Ok(None)
    }

    /// Reproduces and minimises a failing run, like [`Self::reproduce_and_minimise`]. If the program works until deadlines, the run is first made again
    /// without counting that work as a stall (a delay of other threads).
    fn prove_with_measured_stall(
        &self,
        judge: Judge<'_>,
        plan: &Plan,
        run: &Run,
        showing: &Showing,
    ) -> Result<Option<Proof>, RunError> {
        let limit = judge.stall_limit_for_run(run);
        if limit.fast_steps > 0 {
            return self.reproduce_and_minimise(judge, plan, run, showing);
        }
        let plan = judge.plan_with_stall_limit(plan, StallLimit { ns: u64::MAX, ..limit });
        let run = self.executor.run(&plan)?;
        match showing.by(&run) {
            true => self.reproduce_and_minimise(judge, &plan, &run, showing),
            false => Ok(None),
        }
    }

    /// Returns a proof if the run can be reproduced, minimised unless that makes its stall longer. If runs are very long, a failure that
    /// depends on a timing assumption is not minimised.
    fn reproduce_and_minimise(
        &self,
        judge: Judge<'_>,
        plan: &Plan,
        run: &Run,
        showing: &Showing,
    ) -> Result<Option<Proof>, RunError> {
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
