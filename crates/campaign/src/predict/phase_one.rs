//! Phase 1: the candidates, lock cycles and failures that detection has found under all schedules so far.

use crate::predict::candidate::Candidates;
use crate::predict::detection::{self, Detection, Examined, Passes};
use crate::predict::earlier::Earlier;
use crate::predict::limits::Limits;
use crate::predict::waiting_cycle::{Seen, WaitingCycles};
use crate::program::site_index::SiteIndex;
use deadheat_confirm::ends::stalled::{Example, is_stalled_failure};
use deadheat_confirm::limits::MAX_EXAMINED;
use deadheat_confirm::outcome::Outcome;
use deadheat_confirm::{BadEnd, Executor, Run, RunError};
use deadheat_model::SiteId;
use deadheat_planner::SHORT_SLICE;
use deadheat_planner::policies::EVEN;
use deadheat_report::notice::Limit;
use deadheat_wire::plan::{Mode, Plan, Policy, Targets};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A run of phase 1 that ended in some way, for the judge of bad ends.
#[derive(Clone, Debug)]
pub struct Ending {
    /// Its plan.
    pub plan: Plan,
    /// The plan of the same schedule in a form that other modes can follow.
    pub portable: Plan,
    /// The run.
    pub run: Run,
    /// How it ended.
    pub outcome: Outcome,
}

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
    /// How the run under `fifo` ended.
    pub ordinary: Option<Ending>,
    /// The different failures of the runs under other schedules than `fifo`.
    pub endings: Vec<Ending>,
    /// The runs that failed a check after a long stall, until they are judged. They are not among `endings`, since each may hide
    /// the same failure without a stall.
    stalled: Mutex<Vec<Example>>,
    /// The first schedules in which a block seemed to be freed twice.
    pub double_frees: Vec<Plan>,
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

    /// Detects under `fifo`. With a seed, also under two schedules that spread a pool's jobs over its workers.
    pub fn look(&mut self, executor: Executor<'_>, hang_yields: u64, seed: Option<u64>) -> Result<(), RunError> {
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
            self.take_in(executor, detection, self.schedules == 0)?;
            if !has_exited {
                break;
            }
        }
        Ok(())
    }

    /// Adds the results of one schedule, which is the default one if `first`. Returns the number of new candidates, cycles and failures.
    pub fn take_in(&mut self, executor: Executor<'_>, detection: Detection, first: bool) -> Result<usize, RunError> {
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
        let mut added = self.waits(executor, &detection)?;
        for listing in &detection.listings {
            added += self
                .candidates
                .add(listing, &detection.schedule, &self.sites, &self.earlier);
        }
        added += usize::from(self.keep(detection, first));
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

    /// Whether [`PhaseOne::take_stalled`] has any.
    pub fn has_stalled(&self) -> bool {
        self.stalled.lock().is_ok_and(|kept| !kept.is_empty())
    }

    /// The runs since the last call that failed a check after a long stall.
    pub fn take_stalled(&self) -> Vec<Example> {
        self.stalled.lock().map(|mut kept| std::mem::take(&mut *kept)).unwrap_or_default()
    }

    /// Notes how a schedule ended; returns whether that is a new failure.
    fn keep(&mut self, detection: Detection, first: bool) -> bool {
        let portable = detection.plan_in(detection.plan.mode.clone());
        let Detection { plan, first: run, .. } = detection;
        if run.records.freed_twice && self.double_frees.len() < MAX_EXAMINED {
            self.double_frees.push(portable.clone());
        }
        let outcome = Outcome::of(&run);
        let unseen = matches!(outcome, Outcome::Exit(_)) && run.records.ended.is_none();
        self.unseen_ends += u32::from(unseen);
        self.whole += u32::from(!outcome.inconclusive() && !unseen);
        self.longest = self.longest.max(run.elapsed);
        let end = BadEnd::of(&run);
        let is_known = |known: &Ending| BadEnd::of(&known.run).same(&end);
        let has_room = self.endings.len() < MAX_EXAMINED;
        let is_stalled = is_stalled_failure(&run);
        if let Some(stalled) = self.stalled.get_mut().ok().filter(|kept| is_stalled && kept.len() < MAX_EXAMINED) {
            let (plan, run) = (plan.clone(), run.clone());
            stalled.push(Example { plan, run });
        }
        let is_new = !first && !is_stalled && has_room && outcome.as_harm().is_some() && !self.endings.iter().any(is_known);
        let ending = Ending {
            plan,
            portable,
            run,
            outcome,
        };
        if first {
            self.ordinary = Some(ending);
        } else if is_new {
            self.endings.push(ending);
        }
        is_new
    }
}
