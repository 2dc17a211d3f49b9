//! The search with detection on, and its stopping rule.
//!
//! The search is finished when every edge is tested and the last [`QUIET_SCHEDULES`] schedules showed no new edge,
//! candidate, lock cycle or failure. Schedules run in batches whose size does not depend on the number of jobs, and
//! their results are taken in in order, so the search is the same with any number of jobs.

use super::effort::Effort;
use super::frontier::Frontier;
use super::schedules::{FIXED, Schedule, Schedules};
use crate::predict::detection::{Detection, Examined, Passes};
use crate::predict::phase_one::PhaseOne;
use crate::prove::confirmation::in_parallel;
use deadheat_confirm::RunError;
use deadheat_confirm::judge::Judge;
use deadheat_report::completeness::{QUIET_SCHEDULES, Search};
use deadheat_wire::plan::Scheduling;
use std::collections::BTreeSet;
use std::time::Duration;

/// Edge tests that are kept for the runs with stale reads.
const KEPT_TESTS: usize = 64;
/// Schedules of a batch, when runs are short and when they are not. A batch cannot use what its own runs show.
const BATCH: [u32; 2] = [4, 2];
/// Runs are short if an optional step gets this many.
const SHORT: u32 = 32;
/// The search gives up after this many runs that a limit stopped.
const MAX_STOPPED: u32 = 3;

/// What bounds a search.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The effort does not depend on the price of a run.
    pub full_effort: bool,
    /// The user's maximum of runs that no verdict needs.
    pub optional_runs: u32,
    /// Quiet schedules after which the search ends, at least [`QUIET_SCHEDULES`].
    pub quiet: u32,
}

impl Default for Bounds {
    fn default() -> Bounds {
        Bounds {
            full_effort: true,
            optional_runs: u32::MAX,
            quiet: QUIET_SCHEDULES,
        }
    }
}

/// See the module.
#[derive(Debug)]
pub struct Detecting {
    /// The first schedules that tested edges.
    pub edge_tests: Vec<Schedule>,
    /// The fixed schedules and the first tests of edges, in a form that other modes can follow.
    pub first_schedules: Vec<Scheduling>,
    /// The schedules whose first run was stopped. They are not part of the results yet.
    pub stopped: Vec<Detection>,
    schedules: Schedules,
    bounds: Bounds,
    /// The shortest time of a fixed schedule's first run, and of any run.
    price: (Duration, Duration),
    /// The time of all runs under the first schedule.
    first_schedule: Duration,
    /// Stays empty while runs are short.
    examined: Examined,
}

impl Detecting {
    /// A search that has made no run. Edges at the `tested` locations are not tested again.
    pub fn new(judge: Judge<'_>, bounds: Bounds, tested: BTreeSet<u64>) -> Detecting {
        let (rules, baseline) = (judge.rules, &judge.baseline.run);
        Detecting {
            edge_tests: Vec::new(),
            first_schedules: Vec::new(),
            stopped: Vec::new(),
            schedules: Schedules::new(
                Frontier::after(tested),
                rules.seed,
                rules.switch,
                &baseline.records,
                false,
            ),
            bounds,
            price: (Duration::MAX, baseline.elapsed),
            first_schedule: Duration::ZERO,
            examined: Examined::default(),
        }
    }

    /// The edges seen so far.
    pub fn frontier(&self) -> &Frontier {
        &self.schedules.frontier
    }

    /// The number of edges that are neither reversed nor forced.
    pub fn untested(&self) -> u32 {
        let frontiers = self.schedules.frontiers();
        frontiers.map(|frontier| frontier.untested().count() as u32).sum()
    }

    /// The figures for the report.
    pub fn coverage(&self) -> Search {
        let mut total = Search::default();
        for part in self.schedules.frontiers().map(Frontier::coverage) {
            total.edges += part.edges;
            total.edges_reversed += part.edges_reversed;
            total.edges_forced += part.edges_forced;
            total.occurrences += part.occurrences;
            total.occurrences_tested += part.occurrences_tested;
        }
        total
    }

    /// What the steps that run without detection can afford.
    pub fn effort(&self) -> Effort {
        self.effort_at(self.price.1)
    }

    /// The same for runs that take at least `price`.
    pub fn effort_above(&self, price: Duration) -> Effort {
        self.effort_at(self.price.1.max(price))
    }

    fn effort_at(&self, price: Duration) -> Effort {
        match self.bounds.full_effort {
            true => Effort::Full,
            false => Effort::at(price),
        }
    }

    /// What the steps that run the detecting bodies can afford.
    pub fn detection_effort(&self) -> Effort {
        self.effort_at(self.price.0)
    }

    /// Whether runs of detection are cheap.
    pub fn is_short(&self) -> bool {
        self.effort_at(self.price.0).runs() >= SHORT
    }

    /// The effort for runs between the first schedules, if any are affordable. They run without detection, which can cost
    /// many times as much. So a program `with_suspects` gets as many as take the time of one schedule.
    pub fn early_effort(&self, with_suspects: bool) -> Option<Effort> {
        let effort = match self.effort() {
            Effort::Limited(_) if with_suspects => Effort::within(self.first_schedule, self.price.1),
            effort => effort,
        };
        (self.is_short() || effort.runs() >= SHORT / 2).then_some(effort)
    }

    /// The time of all runs under the first schedule.
    pub fn first_schedule(&self) -> Duration {
        self.first_schedule
    }

    /// The schedules within which a run may test a single edge or pair.
    fn single(&self) -> u32 {
        let few_edges = self.is_short() && self.schedules.has_full_stacks();
        let affordable = self.effort_at(self.price.0).search_runs(few_edges);
        affordable.min(self.bounds.optional_runs.saturating_add(FIXED))
    }

    /// Whether further schedules can add nothing that the stopping rule asks for.
    pub fn is_finished(&self, phase: &PhaseOne) -> bool {
        let converged = !self.schedules.has_tests(self.single()) && self.has_quiet(phase, self.bounds.quiet);
        converged || phase.inconclusive >= MAX_STOPPED
    }

    /// Whether every edge is tested and enough schedules in a row showed nothing new.
    pub fn has_tested_all(&self, phase: &PhaseOne) -> bool {
        self.untested() == 0 && self.is_quiet(phase)
    }

    /// Whether enough schedules in a row showed nothing new.
    pub fn is_quiet(&self, phase: &PhaseOne) -> bool {
        self.has_quiet(phase, QUIET_SCHEDULES)
    }

    fn has_quiet(&self, phase: &PhaseOne, wanted: u32) -> bool {
        // Threads that share no synchronisation object are ordered by creation and join alone, so every schedule has the
        // same happens-before order. Long runs are not repeated to confirm that.
        let independent = self.frontier().locations().next().is_none() && self.effort_at(self.price.0).runs() == 1;
        phase.barren >= if independent { FIXED - 1 } else { wanted }
    }

    /// Runs the baseline's schedule without ranking its candidates.
    pub fn detect_once(&mut self, judge: Judge<'_>, phase: &mut PhaseOne) -> Result<(), RunError> {
        self.schedules.begin_with_baseline();
        self.run(judge, phase, 1, Passes::Hybrid, 1)
    }

    /// Runs the next batch of schedules.
    pub fn advance(&mut self, judge: Judge<'_>, phase: &mut PhaseOne, jobs: usize) -> Result<(), RunError> {
        let made = self.schedules.made();
        let batch = BATCH[usize::from(!self.is_short())];
        let size = match () {
            () if made < FIXED => 1,
            () if self.schedules.has_tests(self.single()) => batch,
            () => self.bounds.quiet.saturating_sub(phase.barren).clamp(1, batch),
        };
        // Once hand-offs are listed, further lists of them are only worth their price in short runs.
        let lists = !(phase.candidates.has_ordered() || phase.sampled) || made < FIXED && self.is_short();
        let passes = if lists { Passes::Ranked } else { Passes::ReadsFrom };
        self.run(judge, phase, size, passes, jobs)
    }

    fn run(
        &mut self,
        judge: Judge<'_>,
        phase: &mut PhaseOne,
        size: u32,
        passes: Passes,
        jobs: usize,
    ) -> Result<(), RunError> {
        let (single, plan) = (self.single(), phase.plan(&judge.rules.plan));
        let mut batch: Vec<(Schedule, Option<Detection>)> =
            (0..size).map(|_| (self.schedules.next(single), None)).collect();
        // A batch that has begun is finished unless the hunt itself ends: the frontier waits for its tests.
        let halt = || judge.stage.stopped();
        let examined = &self.examined;
        in_parallel(batch.iter_mut().collect(), jobs, &halt, &|(schedule, result), _| {
            *result = Some(Detection::run(judge.stage, schedule.apply(&plan), passes, examined)?);
            Ok(())
        })?;
        for (schedule, detection) in batch {
            let Some(detection) = detection else { continue };
            if self.schedules.made() == 1 {
                self.first_schedule = detection.runs().map(|run| run.elapsed).sum();
            }
            if self.schedules.made() <= FIXED {
                let elapsed = detection.first.elapsed;
                self.price = (self.price.0.min(elapsed), self.price.1.min(elapsed));
            }
            if !self.is_short() {
                self.examined.add(&detection.decisive().records);
            }
            let (records, single) = (&detection.first.records, self.single());
            let new_edges = self.schedules.observe(&schedule, records, single, Some(&phase.sites));
            let is_first = self.schedules.made() <= FIXED || schedule.tests_edges();
            if detection.was_stopped() {
                self.stopped.push(detection);
            } else {
                if is_first && self.first_schedules.len() < KEPT_TESTS {
                    self.first_schedules.push(detection.schedule.clone());
                }
                phase.take_in(judge.stage, detection, new_edges)?;
            }
            if schedule.tests_edges() && self.edge_tests.len() < KEPT_TESTS {
                self.edge_tests.push(schedule);
            }
        }
        Ok(())
    }
}
