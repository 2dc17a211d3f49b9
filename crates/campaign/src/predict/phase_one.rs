//! Phase 1: the candidates and lock cycles that detection has found under all schedules so far.

use crate::predict::candidate::Candidates;
use crate::predict::detection::{self, Detection, Examined, Passes};
use crate::predict::earlier::Earlier;
use crate::predict::limits::Limits;
use crate::predict::waiting_cycle::{Seen, WaitingCycles};
use crate::program::site_index::SiteIndex;
use deadheat_confirm::log::Example;
use deadheat_confirm::outcome::Outcome;
use deadheat_confirm::{Executor, Run, RunError};
use deadheat_model::SiteId;
use deadheat_planner::policies::EVEN;
use deadheat_report::notice::Limit;
use deadheat_wire::plan::{Mode, Plan, Policy, Targets};
use std::sync::Arc;
use std::time::Duration;

/// Scheduling points of a short time slice: enough for both parts of a compare-exchange loop.
const SHORT_SLICE: u32 = 2;

/// What phase 1 has found.
#[derive(Debug, Default)]
pub struct PhaseOne {
    /// The candidates.
    pub candidates: Candidates,
    /// Cycles of waiting.
    pub cycles: WaitingCycles,
    /// Names of the sites; shared by those who look at one program again and again.
    pub sites: Arc<SiteIndex>,
    /// Schedules that were looked at.
    pub schedules: u32,
    /// Runs that say nothing.
    pub inconclusive: u32,
    /// Schedules whose first run came to its end, and the longest time that one took.
    pub whole: u32,
    /// See there.
    pub longest: Duration,
    /// Runs that exited without the runtime's knowledge.
    pub unseen_ends: u32,
    /// Whether some list of hand-offs covers only the beginning of its run.
    pub sampled: bool,
    /// What limits the result.
    pub limits: Limits,
    /// See [`crate::options::Options::functions`].
    pub functions: Option<Arc<[SiteId]>>,
    /// How often a run has shown cycles of waiting that detection had not seen.
    pub cycle_revision: u32,
    earlier: Arc<Earlier>,
    /// Cycles as they were seen in detecting bodies.
    seen: Seen,
}

impl PhaseOne {
    /// One that has found nothing, in a program with these sites.
    pub fn of(sites: Arc<SiteIndex>) -> PhaseOne {
        PhaseOne {
            sites,
            ..PhaseOne::default()
        }
    }

    /// One that goes on where those under other inputs ended.
    pub fn after(earlier: Arc<Earlier>) -> PhaseOne {
        PhaseOne {
            sites: earlier.sites.clone(),
            earlier,
            ..PhaseOne::default()
        }
    }

    /// The plan of a run of detection under `fifo`. It takes its bounds from `bounds`.
    pub fn plan(&self, bounds: &Plan) -> Plan {
        Plan {
            hang_yields: bounds.hang_yields,
            extension: bounds.extension.clone(),
            functions: self.functions.as_ref().map(|f| f.to_vec()),
            ..detection::plan(Policy::Fifo)
        }
    }

    /// Detects under `fifo`. With a seed, also under two schedules that spread a pool's jobs over its workers. Returns
    /// the first run of each schedule.
    pub fn look(
        &mut self,
        executor: Executor<'_>,
        hang_yields: u64,
        seed: Option<u64>,
    ) -> Result<Vec<Example>, RunError> {
        let mut runs = Vec::new();
        let bounds = Plan {
            hang_yields,
            ..detection::plan(Policy::Fifo)
        };
        let plan = self.plan(&bounds);
        let random = |seed| Policy::Random { seed, switch: EVEN };
        let others = seed.map(|seed| [(Policy::Fifo, SHORT_SLICE), (random(seed), plan.quantum)]);
        for (policy, quantum) in [(Policy::Fifo, plan.quantum)]
            .into_iter()
            .chain(others.into_iter().flatten())
        {
            let plan = Plan {
                policy,
                quantum,
                ..plan.clone()
            };
            let detection = Detection::run(executor, plan, Passes::Hybrid, &Examined::default())?;
            let has_exited = matches!(Outcome::of(&detection.first), Outcome::Exit(_));
            self.take_in(executor, &detection)?;
            runs.push(Example {
                plan: detection.plan,
                run: detection.first,
            });
            if !has_exited {
                break;
            }
        }
        Ok(runs)
    }

    /// Adds the results of one schedule. Returns the number of new candidates and cycles.
    pub fn take_in(&mut self, executor: Executor<'_>, detection: &Detection) -> Result<usize, RunError> {
        self.schedules += 1;
        let mut stopped = 0;
        for run in detection.runs() {
            self.limits.add(run);
            self.know(run);
            stopped += u32::from(Outcome::of(run).inconclusive());
        }
        self.inconclusive += stopped;
        let outcome = Outcome::of(&detection.first);
        if stopped == 0 && !executor.has_client() && detection.runs().any(|run| !Outcome::of(run).alike(&outcome)) {
            self.limits.say(Limit::DetectionNotRepeated);
        }
        self.sampled |= detection.runs().any(|run| run.records.sampled);
        let mut added = self.waits(executor, detection)?;
        for listing in &detection.listings {
            added += self
                .candidates
                .add(listing, &detection.schedule, &self.sites, &self.earlier);
        }
        let unseen = matches!(outcome, Outcome::Exit(_)) && detection.first.records.ended.is_none();
        self.unseen_ends += u32::from(unseen);
        self.whole += u32::from(!outcome.inconclusive() && !unseen);
        self.longest = self.longest.max(detection.first.elapsed);
        Ok(added)
    }

    /// Adds the cycles of waiting of a run. The code of detecting bodies lies elsewhere than that of a directed run, so
    /// the cycles are taken from a run in plain bodies under the same schedule; says how many are new.
    fn waits(&mut self, executor: Executor<'_>, detection: &Detection) -> Result<usize, RunError> {
        if !self.seen.add(&detection.first.records) {
            return Ok(0);
        }
        self.cycle_revision += 1;
        let watched = Targets {
            atomics: true,
            lock_order: true,
            ..Targets::default()
        };
        let run = executor.run(&detection.plan_in(Mode::Confirm(watched)))?;
        self.limits.add(&run);
        self.know(&run);
        Ok(self.cycles.add(&run.records))
    }

    /// Reads the sites of the files that a run has loaded.
    pub fn know(&mut self, run: &Run) {
        // Another input may load other libraries.
        if self.schedules <= 1 && self.candidates.is_empty() && !self.sites.agrees(&run.records.modules) {
            self.sites = Arc::default();
        }
        if !self.sites.is_of(&run.records.modules) {
            Arc::make_mut(&mut self.sites).extend(&run.records.modules);
        }
    }
}
