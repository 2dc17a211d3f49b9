//! The runs that detect race candidates under one schedule.
//!
//! A pass takes one run to flag the granules (small units of memory) with a possible race and, if there are any, a second run of the same
//! schedule to find the statements. The hybrid pass ignores the order of critical sections, so it also lists every object that is handed
//! from thread to thread under a lock. The reads-from pass leaves those out. It is the cheaper one for programs with such hand-offs,
//! because it rarely needs its second run.

use deadheat_confirm::run::plans::recorded_schedule;
use deadheat_confirm::{Executor, Outcome, Records, Run, RunError};
pub use deadheat_planner::Passes;
use deadheat_wire::plan::{Mode, Plan, Policy, Scheduling};
use deadheat_wire::python::Label;
use deadheat_wire::record::Notice;
use std::collections::HashMap;

/// The maximum number of memory granules that a first detection run flags per signature (same threads, locksets, access kinds and later
/// statement).
const PER_SIGNATURE: u32 = 256;

/// The number of accesses that the hybrid pass records if the reads-from pass follows: about a tenth of a second's worth.
const LISTED_ACCESSES: u64 = 500_000;

/// Counts how often first detection runs have flagged each statement at each memory granule, for programs whose second runs are too long to
/// make every time. Some flags recur in every schedule: a known race, or two variables in one granule. A second run is made when a flag
/// appears for the first, fourth, sixteenth time and so on.
#[derive(Clone, Debug, Default)]
pub struct Examined(HashMap<u64, u32>);

impl Examined {
    /// Counts one more occurrence of each of a first run's flags, which each identify a statement at a memory granule.
    pub fn add(&mut self, suspicions: &[u64]) {
        for suspicion in suspicions {
            *self.0.entry(*suspicion).or_default() += 1;
        }
    }

    fn covers(&self, records: &Records) -> bool {
        let is_due = |n: u32| n.is_power_of_two() && n.ilog2().is_multiple_of(2);
        let is_covered = |suspicion| self.0.get(suspicion).is_some_and(|seen| !is_due(seen + 1));
        records.suspicions.len() == records.processes.len() && records.suspicions.iter().flatten().all(is_covered)
    }
}

/// A second detection run, which lists the pairs of statements that may race on the flagged memory.
#[derive(Clone, Debug)]
pub struct Listing {
    /// The run, whose records hold the pairs of statements.
    pub run: Run,
    /// Whether the run belongs to the reads-from pass, which leaves out objects that are handed over under a lock.
    pub follows_reads: bool,
}

/// All race detection runs under one schedule.
#[derive(Clone, Debug)]
pub struct Detection {
    /// The plan of the first run.
    pub plan: Plan,
    /// The first run, which flags the memory granules with a possible race.
    pub first: Run,
    /// The recorded schedule of the first run, with which a run in any mode can repeat it.
    pub schedule: Scheduling,
    /// The second runs, which list the pairs of statements that may race.
    pub listings: Vec<Listing>,
    /// The first run of the reads-from pass, if that pass followed the hybrid pass.
    pub ranking: Option<Run>,
}

/// The plan of a first run with this policy. [`Detection::run`] sets the mode.
pub fn plan(policy: Policy) -> Plan {
    Plan::new(granules_mode(false), policy)
}

fn granules_mode(follows_reads: bool) -> Mode {
    let per_signature = PER_SIGNATURE;
    match follows_reads {
        true => Mode::ReadsFromGranules { per_signature },
        false => Mode::Granules { per_signature },
    }
}

impl Detection {
    /// Makes only the first detection run, which flags memory with a possible race.
    pub fn first_run(executor: Executor<'_>, plan: Plan, follows_reads: bool) -> Result<Detection, RunError> {
        let mut plan = Plan {
            mode: granules_mode(follows_reads),
            ..plan
        };
        let mut first = executor.run(&plan)?;
        // The first thread may belong to a constructor, an allocator or a child process, and then its accesses must be checked.
        if plan.extension.third.has_harness_thread && first.records.threads_started_by_main() > 1 {
            plan.extension.third.has_harness_thread = false;
            first = executor.run(&plan)?;
        }
        Ok(Detection {
            schedule: recorded_schedule(&plan, &first.records),
            plan,
            first,
            listings: Vec::new(),
            ranking: None,
        })
    }

    /// Makes all detection runs for one schedule. A pass has no second run if `examined` covers all its flags, or if a limit stopped its
    /// first run; for the latter see [`Detection::list_until_stopped`].
    pub fn run(executor: Executor<'_>, plan: Plan, passes: Passes, examined: &Examined) -> Result<Detection, RunError> {
        Detection::first_run(executor, plan, passes == Passes::ReadsFrom)?.finish(executor, passes, examined)
    }

    /// Whether the first run flagged memory, so that a second run must find the statements.
    pub fn has_flags(&self) -> bool {
        let granules = self.first.records.granules.as_ref();
        granules.is_some_and(|flagged| !flagged.addresses.is_empty())
    }

    /// Makes the runs that follow the first.
    pub fn finish(self, executor: Executor<'_>, passes: Passes, examined: &Examined) -> Result<Detection, RunError> {
        let mut detection = self;
        if detection.was_stopped() {
            return Ok(detection);
        }
        let listing = detection.list(executor, &detection.first, passes, examined)?;
        let has_ordered =
            |Listing { run, .. }: &Listing| run.records.sampled || run.records.pairs.iter().any(|pair| !pair.precise);
        let needs_ranking = passes == Passes::Ranked && listing.as_ref().is_some_and(has_ordered);
        detection.listings.extend(listing);
        if needs_ranking {
            let ranking = detection.repeat(executor, granules_mode(true))?;
            let listing = detection.list(executor, &ranking, Passes::ReadsFrom, examined)?;
            detection.listings.extend(listing);
            detection.ranking = Some(ranking);
        }
        Ok(detection)
    }

    /// Whether a limit stopped the first run.
    pub fn was_stopped(&self) -> bool {
        Outcome::of(&self.first).inconclusive()
    }

    /// Makes the second run for the granules that a stopped first run had flagged. Returns whether there are any.
    pub fn list_until_stopped(&mut self, executor: Executor<'_>) -> Result<bool, RunError> {
        if !executor.stopped() {
            let follows_reads = matches!(self.plan.mode, Mode::ReadsFromGranules { .. });
            let passes = if follows_reads {
                Passes::ReadsFrom
            } else {
                Passes::Hybrid
            };
            let listing = self.list(executor, &self.first, passes, &Examined::default())?;
            self.listings.extend(listing);
        }
        Ok(self.has_flags())
    }

    /// All runs of this detection: the first run of each pass, and then the second runs.
    pub fn runs(&self) -> impl Iterator<Item = &Run> {
        let listings = self.listings.iter().map(|listing| &listing.run);
        [&self.first].into_iter().chain(&self.ranking).chain(listings)
    }

    /// The first run of the last pass.
    pub fn decisive(&self) -> &Run {
        self.ranking.as_ref().unwrap_or(&self.first)
    }

    /// The plan of a run in another mode with the same schedule.
    pub fn plan_in(&self, mode: Mode) -> Plan {
        Plan {
            mode,
            policy: self.schedule.policy.clone(),
            ..self.plan.clone()
        }
    }

    fn repeat(&self, executor: Executor<'_>, mode: Mode) -> Result<Run, RunError> {
        let plan = self.plan_in(mode);
        let run = executor.run(&plan)?;
        // Another schedule may put the heap's blocks elsewhere. The first run's own policy is the second way to repeat it.
        let same = run.records.schedule_hash() == self.first.records.schedule_hash();
        if same || plan.policy == self.plan.policy || executor.has_client() || Outcome::of(&run).inconclusive() {
            return Ok(run);
        }
        let policy = self.plan.policy.clone();
        executor.run(&Plan { policy, ..plan })
    }

    fn list(
        &self,
        executor: Executor<'_>,
        flagging: &Run,
        passes: Passes,
        examined: &Examined,
    ) -> Result<Option<Listing>, RunError> {
        let found = flagging.records.granules.clone().unwrap_or_default();
        if found.addresses.is_empty() || examined.covers(&flagging.records) {
            return Ok(None);
        }
        let (granules, lock_words) = (found.addresses, found.lock_words);
        let mode = match passes {
            Passes::Hybrid => Mode::Statements { granules, lock_words },
            Passes::Ranked => Mode::SampledStatements {
                granules,
                lock_words,
                accesses: LISTED_ACCESSES,
            },
            Passes::ReadsFrom => Mode::ReadsFromStatements { granules, lock_words },
        };
        let follows_reads = passes == Passes::ReadsFrom;
        let mut run = self.repeat(executor, mode)?;
        if python_layout(&run)
            .zip(python_layout(flagging))
            .is_some_and(|(second, first)| second != first)
        {
            let what = "detection runs that were lost because Python objects had moved".into();
            run.records.notices.push(Notice::Cut { what, count: 1 });
        }
        Ok(Some(Listing { run, follows_reads }))
    }
}

/// A hash of the addresses of Python's initial objects. A second detection run checks the addresses that the first one flagged, so it
/// detects nothing unless both runs have the same hash.
fn python_layout(run: &Run) -> Option<u64> {
    let layouts = run.records.labels.iter().filter(|(_, label)| **label == Label::Layout);
    layouts.map(|(hash, _)| *hash).min()
}
