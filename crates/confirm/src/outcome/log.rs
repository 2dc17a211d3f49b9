//! Collects the signs of runs (failures, misuses and other symptoms) until a hunt adds them to its list of possible findings.
//!
//! A log keeps each sign once, with the few runs that show it best. Parallel jobs have a log each, and those are joined in the order
//! of the jobs, so the result does not depend on which run ended first.

use crate::outcome::sign::{Sign, signs};
use crate::outcome::stall::{has_long_stall, stall_ms_and_preemptions};
use crate::outcome::{Outcome, long_timeout};
use crate::run::output::Output;
use crate::run::{End, Run, plans};
use deadheat_model::weak::MemoryModel;
use deadheat_wire::plan::{Mode, Plan, Policy};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The maximum number of example runs that are kept for one sign (a symptom that runs have shown).
pub const MAX_EXAMPLE_RUNS: usize = 4;

/// The maximum number of runs of a hunt that are examined for a lost wake-up that a long timeout hides.
const MAX_LONG_TIMEOUT_RUNS: usize = 16;

/// A run that shows a sign (a symptom such as a failure or a misuse), with its plan.
#[derive(Clone, Debug)]
pub struct Example {
    /// The plan under which the run was made.
    pub plan: Plan,
    /// The result and the records of the run.
    pub run: Run,
}

/// How weak a memory model a run needs for its stale reads. Reports prefer the earlier variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StaleReadUse {
    /// The run has no stale read.
    None,
    /// The run's stale reads are possible on x86-64.
    OnX86,
    /// The run's stale reads are only possible on processors with a weaker memory model than x86-64.
    Weaker,
}

impl StaleReadUse {
    /// Classifies a run by the memory model that its stale reads need.
    pub fn of_run(plan: &Plan, run: &Run) -> StaleReadUse {
        let is_tso = (plan.extension.weak.as_ref()).is_some_and(|weak| weak.model == MemoryModel::Tso);
        match run.records.weak.as_ref().filter(|weak| !weak.choices.is_empty()) {
            None => StaleReadUse::None,
            Some(weak) if is_tso || weak.on_x86 => StaleReadUse::OnX86,
            Some(_) => StaleReadUse::Weaker,
        }
    }
}

impl Example {
    /// The sort key of this run among the example runs that show the symptom `sign`; lower is better. Of two examples with the same key,
    /// the earlier is kept.
    fn example_run_sort_key(&self, sign: &Sign) -> [u64; 3] {
        let (plan, records) = (&self.plan, &self.run.records);
        let hash = records.schedule_hash().unwrap_or(u64::MAX);
        match sign {
            Sign::Failure(..) => [StaleReadUse::of_run(plan, &self.run) as u64, 0, 0],
            Sign::Stall(..) => {
                let (ms, preemptions) = stall_ms_and_preemptions(&self.run);
                [
                    u64::from(plan.extension.weak.is_some()) << 63 | ms,
                    preemptions as u64,
                    hash,
                ]
            }
            // Heap blocks have no names in a detection run, and a plan that replays switches is as long as its run.
            Sign::Misuse(..) => {
                let is_poor = !matches!(plan.mode, Mode::Confirm(_)) || matches!(plan.policy, Policy::Replay { .. });
                let has_no_end = records.ended.is_none();
                [
                    u64::from(is_poor) + 2 * u64::from(has_no_end),
                    records.switches.count() as u64,
                    hash,
                ]
            }
            Sign::Overdue => [records.snapshot.is_none().into(), 0, 0],
            Sign::DoubleFree | Sign::FreedAccesses(_) | Sign::BaselineUse(..) => [0; 3],
        }
    }
}

/// One sign (a symptom such as a failure or a misuse), and the runs that have shown it.
#[derive(Clone, Debug)]
pub struct ObservedSymptom {
    /// The symptom that the runs have shown.
    pub sign: Sign,
    /// Whether a run that searched for bugs has shown the symptom. If false, only runs that prove or explain something else have shown it.
    pub is_sought: bool,
    /// The runs that show the symptom best, with the best first.
    pub examples: Vec<Arc<Example>>,
    /// The number of the first run that showed the symptom, counted from 1.
    pub first_run: u64,
    /// The number of runs under the default schedule's plan that showed the symptom.
    pub baseline_runs: u32,
}

impl ObservedSymptom {
    /// Merges the runs of a `later` observation of the same symptom into this one, keeping the best examples.
    pub fn merge(&mut self, later: ObservedSymptom) {
        self.baseline_runs += later.baseline_runs;
        // The proof of a failure follows the schedule that a search has found.
        if later.is_sought != self.is_sought && !matches!(self.sign, Sign::Misuse(..)) {
            if self.is_sought {
                return;
            }
            self.examples.clear();
        }
        self.is_sought |= later.is_sought;
        let capacity = match self.sign {
            Sign::Stall(..) => MAX_EXAMPLE_RUNS,
            Sign::Misuse(..) => MAX_EXAMPLE_RUNS / 2,
            _ => 1,
        };
        for example in later.examples {
            let rank = example.example_run_sort_key(&self.sign);
            if let Err(at) = self
                .examples
                .binary_search_by_key(&rank, |known| known.example_run_sort_key(&self.sign))
            {
                self.examples.insert(at, example);
                self.examples.truncate(capacity);
            }
        }
    }
}

/// The results of a passing run that a test script can observe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScriptVisibleResult {
    /// How the run ended.
    pub end: End,
    /// The run's standard output and standard error, or empty outputs if no script reads them.
    pub outputs: [Output; 2],
    /// The hashes of the files that the run has written and left behind, if a script may read them.
    pub files: BTreeMap<PathBuf, u64>,
}

/// A summary of the runs that have passed.
#[derive(Debug, Default)]
pub struct PassingRuns {
    /// Whether any run has passed.
    pub has_any: bool,
    /// Whether a run with race detection has passed.
    pub with_detection: bool,
    /// The first two passing runs that a test script could distinguish, each with its plan and the hash of its schedule.
    pub visible: Vec<(ScriptVisibleResult, Plan, u64)>,
    /// The shortest virtual time of a passing run without a long timeout, in nanoseconds.
    quickest_ns: Option<u64>,
    /// The first passing runs in which a long timeout followed a missed signal. A run that `take_run_delayed_by_timeout` has removed leaves `None`.
    timed_out: Vec<Option<Arc<Example>>>,
}

impl PassingRuns {
    /// Removes and returns a run in which a long timeout followed a missed signal, and made it take longer than a run without such a
    /// timeout.
    pub fn take_run_delayed_by_timeout(&mut self) -> Option<Arc<Example>> {
        let quickest = self.quickest_ns?;
        let mut places = self.timed_out.iter_mut();
        places.find_map(|place| place.take_if(|example| long_timeout::is_delayed_by_timeout(&example.run, quickest)))
    }

    /// Adds the summary of later passing runs to this one.
    pub fn merge(&mut self, later: PassingRuns) {
        self.has_any |= later.has_any;
        self.with_detection |= later.with_detection;
        self.quickest_ns = self.quickest_ns.into_iter().chain(later.quickest_ns).min();
        self.timed_out.extend(later.timed_out);
        self.timed_out.truncate(MAX_LONG_TIMEOUT_RUNS);
        for new in later.visible {
            if self.visible.len() < 2 && self.visible.iter().all(|known| known.0 != new.0) {
                self.visible.push(new);
            }
        }
    }
}

/// The contents of a log of runs: their number, the signs (symptoms) that they showed, and a summary of those that passed.
#[derive(Debug, Default)]
#[must_use]
pub struct RunLogEntries {
    /// The number of runs.
    pub runs: u64,
    /// The symptoms (such as failures and misuses) that the runs have shown, in the order of their first occurrence.
    pub sightings: Vec<ObservedSymptom>,
    /// A summary of the runs that passed.
    pub passed: PassingRuns,
}

impl RunLogEntries {
    fn add_or_merge_symptom(&mut self, sighting: ObservedSymptom) {
        match self
            .sightings
            .iter_mut()
            .find(|known| known.sign.is_same_symptom(&sighting.sign))
        {
            Some(known) => known.merge(sighting),
            None => self.sightings.push(sighting),
        }
    }

    fn add_symptoms_of_run(&mut self, plan: &Plan, run: &Run, is_sought: bool) {
        let signs = signs(plan, run);
        if signs.is_empty() {
            return;
        }
        let baseline = Plan {
            poison: plan.poison,
            extension: plan.extension.clone(),
            ..plans::baseline()
        };
        let example = Arc::new(Example {
            plan: plan.clone(),
            run: run.clone(),
        });
        for (at, sign) in signs.iter().enumerate() {
            let is_first = !signs[..at].iter().any(|earlier| earlier.is_same_symptom(sign));
            self.add_or_merge_symptom(ObservedSymptom {
                sign: sign.clone(),
                is_sought,
                examples: vec![example.clone()],
                first_run: self.runs,
                baseline_runs: u32::from(is_first && !is_sought && *plan == baseline),
            });
        }
    }
}

/// A thread-safe collection of the signs (symptoms such as failures) that runs have shown, kept until the hunt takes them.
#[derive(Debug, Default)]
pub struct Log(Mutex<RunLogEntries>);

impl Log {
    fn lock_entries(&self) -> MutexGuard<'_, RunLogEntries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs a run that was just made, with the symptoms that it showed. `visible` gives the results that a test script could observe, and
    /// is called only if the run has passed.
    pub fn add_run(&self, plan: &Plan, run: &Run, visible: impl FnOnce() -> Option<ScriptVisibleResult>) {
        let mut entries = self.lock_entries();
        entries.runs += 1;
        entries.add_symptoms_of_run(plan, run, false);
        if Outcome::of(run) == Outcome::Exit(0) && !run.records.ended_early {
            let hash = run.records.schedule_hash().unwrap_or(0);
            // The waits of a run that tests a remedy, or that stretches them, are not the program's own.
            let third = &plan.extension.third;
            let is_usual = third.added_lock.is_none()
                && third.atomic_region.is_none()
                && third.min_wait_ns == 0
                && !plan.extension.fourth.ends_at_missed_signal;
            let timed_out = long_timeout::timeout_after_missed_signal(run)
                .filter(|_| is_usual)
                .map(|_| Example {
                    plan: plan.clone(),
                    run: run.clone(),
                });
            // A spurious wake-up cuts any wait short.
            let may_cut_waits = plan.extension.weak.is_some() || plan.extension.second.script.is_some();
            let has_no_timeout =
                !may_cut_waits && run.records.long_timeouts.is_empty() && is_usual && !has_long_stall(run);
            entries.passed.merge(PassingRuns {
                quickest_ns: long_timeout::virtual_duration_ns(run).filter(|_| has_no_timeout),
                timed_out: Vec::from_iter(timed_out.map(|example| Some(Arc::new(example)))),
                has_any: true,
                with_detection: plan.mode.detects(),
                visible: Vec::from_iter(visible().map(|visible| (visible, plan.clone(), hash))),
            });
        }
    }

    /// Logs the symptoms (such as failures and misuses) of a run, and marks them as found by a search rather than by a proof or a
    /// minimisation.
    pub fn submit(&self, plan: &Plan, run: &Run) {
        self.lock_entries().add_symptoms_of_run(plan, run, true);
    }

    /// Appends the entries of another log, whose runs are numbered after those of this log.
    pub fn append_entries(&self, later: RunLogEntries) {
        let mut entries = self.lock_entries();
        for mut sighting in later.sightings {
            sighting.first_run += entries.runs;
            entries.add_or_merge_symptom(sighting);
        }
        entries.runs += later.runs;
        entries.passed.merge(later.passed);
    }

    /// Returns the entries of the log, and leaves it empty.
    pub fn take(&self) -> RunLogEntries {
        std::mem::take(&mut self.lock_entries())
    }
}
