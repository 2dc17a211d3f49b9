//! The runs that detect race candidates under one schedule.
//!
//! A pass takes one run to flag the granules (small units of memory) with a possible race and, if there are any, a second run of the same
//! schedule to find the statements. The hybrid pass ignores the order of critical sections, so it also lists every object that is handed
//! from thread to thread under a lock. The reads-from pass leaves those out. It is the cheaper one for programs that hand objects over in
//! this way, because it rarely needs its second run.

use deadheat_confirm::run::plans::recorded_schedule;
use deadheat_confirm::{Executor, Outcome, Records, Run, RunError};
pub use deadheat_planner::Passes;
use deadheat_wire::plan::{Mode, Plan, Policy, Scheduling};
use deadheat_wire::python::Label;
use deadheat_wire::record::Notice;
use std::collections::HashMap;

/// The maximum number of memory granules that a first detection run flags per signature (same threads, locksets, access kinds and later
/// statement).
const MAX_GRANULES_PER_RACE_SIGNATURE: u32 = 256;

/// The maximum number of accesses that the second run of hybrid detection records if reads-from detection follows it: about a tenth of a
/// second's worth.
const MAX_SAMPLED_ACCESSES: u64 = 500_000;

/// Counts how often first detection runs have flagged each statement at each memory granule, for programs whose second runs are too long to
/// make every time. Some flags recur in every schedule: a known race, or two variables in one granule. A second run is made when a flag
/// appears for the first, fourth, sixteenth time and so on.
#[derive(Clone, Debug, Default)]
pub struct Examined(HashMap<u64, u32>);

impl Examined {
    /// Counts one more occurrence of each of a first run's flags, which each identify a statement at a memory granule.
    pub fn count_flagged_accesses(&mut self, suspicions: &[u64]) {
        for suspicion in suspicions {
            *self.0.entry(*suspicion).or_default() += 1;
        }
    }

    fn can_skip_second_run(&self, records: &Records) -> bool {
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
    /// Whether the run used reads-from detection, which leaves out objects that are handed from thread to thread under a lock.
    pub follows_reads: bool,
}

/// The runs that detect races under one schedule: a first run that flags memory with a possible race, and second runs that find the
/// statements.
#[derive(Clone, Debug)]
pub struct Detection {
    /// The plan (mode and scheduling policy) of the first run, which flags the memory with a possible race.
    pub plan: Plan,
    /// The first run, which flags the memory granules with a possible race.
    pub first: Run,
    /// The recorded schedule of the first run, with which a run in any mode can repeat it.
    pub schedule: Scheduling,
    /// The second runs, which list the pairs of statements that may race.
    pub listings: Vec<Listing>,
    /// The first run of reads-from detection, which ignores objects that are handed over under a lock, if it was made after hybrid
    /// detection.
    pub reads_from_first_run: Option<Run>,
}

/// The plan of a first detection run, which flags memory with a possible race, under this scheduling policy. [`Detection::run`] sets the
/// mode.
pub fn plan(policy: Policy) -> Plan {
    Plan::new(first_run_mode(false), policy)
}

fn first_run_mode(follows_reads: bool) -> Mode {
    let per_signature = MAX_GRANULES_PER_RACE_SIGNATURE;
    match follows_reads {
        true => Mode::ReadsFromGranules { per_signature },
        false => Mode::Granules { per_signature },
    }
}

impl Detection {
    /// Makes only the first detection run, which flags memory with a possible race.
    pub fn flag_racy_memory(executor: Executor<'_>, plan: Plan, follows_reads: bool) -> Result<Detection, RunError> {
        let mut plan = Plan {
            mode: first_run_mode(follows_reads),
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
            reads_from_first_run: None,
        })
    }

    /// Makes all detection runs for one schedule: in each pass, a first run that flags memory with a possible race, and a second run that
    /// finds the statements. A pass has no second run if `examined` has seen all its flags often enough, or if a limit stopped its first
    /// run; for the latter see [`Detection::list_racing_pairs_of_stopped_run`].
    pub fn run(executor: Executor<'_>, plan: Plan, passes: Passes, examined: &Examined) -> Result<Detection, RunError> {
        Detection::flag_racy_memory(executor, plan, passes == Passes::ReadsFrom)?
            .make_remaining_detection_runs(executor, passes, examined)
    }

    /// Whether the first detection run flagged memory with a possible race, so that a second run must find the racing statements.
    pub fn has_flagged_memory(&self) -> bool {
        let granules = self.first.records.granules.as_ref();
        granules.is_some_and(|flagged| !flagged.addresses.is_empty())
    }

    /// Makes the detection runs after the first one: the second run, which finds the racing statements, and those of a further pass if
    /// `passes` asks for one.
    pub fn make_remaining_detection_runs(
        self,
        executor: Executor<'_>,
        passes: Passes,
        examined: &Examined,
    ) -> Result<Detection, RunError> {
        let mut detection = self;
        if detection.was_first_run_stopped() {
            return Ok(detection);
        }
        let listing = detection.list_racing_statements(executor, &detection.first, passes, examined)?;
        let has_ordered =
            |Listing { run, .. }: &Listing| run.records.sampled || run.records.pairs.iter().any(|pair| !pair.precise);
        let needs_ranking = passes == Passes::Ranked && listing.as_ref().is_some_and(has_ordered);
        detection.listings.extend(listing);
        if needs_ranking {
            let ranking = detection.rerun_schedule_in_mode(executor, first_run_mode(true))?;
            let listing = detection.list_racing_statements(executor, &ranking, Passes::ReadsFrom, examined)?;
            detection.listings.extend(listing);
            detection.reads_from_first_run = Some(ranking);
        }
        Ok(detection)
    }

    /// Whether a limit, such as the time limit, stopped the first detection run.
    pub fn was_first_run_stopped(&self) -> bool {
        Outcome::of(&self.first).inconclusive()
    }

    /// After a limit has stopped the first detection run, makes the second run, which finds the statements that race on the memory flagged
    /// until then. Returns whether any memory was flagged.
    pub fn list_racing_pairs_of_stopped_run(&mut self, executor: Executor<'_>) -> Result<bool, RunError> {
        if !executor.stopped() {
            let follows_reads = matches!(self.plan.mode, Mode::ReadsFromGranules { .. });
            let passes = if follows_reads {
                Passes::ReadsFrom
            } else {
                Passes::Hybrid
            };
            let listing = self.list_racing_statements(executor, &self.first, passes, &Examined::default())?;
            self.listings.extend(listing);
        }
        Ok(self.has_flagged_memory())
    }

    /// All runs of this detection: the first run of each pass, and then the second runs.
    pub fn runs(&self) -> impl Iterator<Item = &Run> {
        let listings = self.listings.iter().map(|listing| &listing.run);
        [&self.first]
            .into_iter()
            .chain(&self.reads_from_first_run)
            .chain(listings)
    }

    /// The run that flagged memory in the last detection pass: that of the reads-from pass if it followed the hybrid pass, or else the
    /// first run.
    pub fn first_run_of_last_pass(&self) -> &Run {
        self.reads_from_first_run.as_ref().unwrap_or(&self.first)
    }

    /// The plan of a run that repeats the schedule of the first detection run in another mode.
    pub fn plan_in(&self, mode: Mode) -> Plan {
        Plan {
            mode,
            policy: self.schedule.policy.clone(),
            ..self.plan.clone()
        }
    }

    fn rerun_schedule_in_mode(&self, executor: Executor<'_>, mode: Mode) -> Result<Run, RunError> {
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

    fn list_racing_statements(
        &self,
        executor: Executor<'_>,
        flagging: &Run,
        passes: Passes,
        examined: &Examined,
    ) -> Result<Option<Listing>, RunError> {
        let found = flagging.records.granules.clone().unwrap_or_default();
        if found.addresses.is_empty() || examined.can_skip_second_run(&flagging.records) {
            return Ok(None);
        }
        let (granules, lock_words) = (found.addresses, found.lock_words);
        let mode = match passes {
            Passes::Hybrid => Mode::Statements { granules, lock_words },
            Passes::Ranked => Mode::SampledStatements {
                granules,
                lock_words,
                accesses: MAX_SAMPLED_ACCESSES,
            },
            Passes::ReadsFrom => Mode::ReadsFromStatements { granules, lock_words },
        };
        let follows_reads = passes == Passes::ReadsFrom;
        let mut run = self.rerun_schedule_in_mode(executor, mode)?;
        if python_object_layout_hash(&run)
            .zip(python_object_layout_hash(flagging))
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
fn python_object_layout_hash(run: &Run) -> Option<u64> {
    let layouts = run.records.labels.iter().filter(|(_, label)| **label == Label::Layout);
    layouts.map(|(hash, _)| *hash).min()
}
