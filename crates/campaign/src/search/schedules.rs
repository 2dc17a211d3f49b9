//! The sequence of schedules of one search.
//!
//! Four fixed schedules come first: newest thread first, oldest thread first, short time slices, and all threads at
//! their first lock together. Then untested edges are tested, then pairs of locations while runs are cheap, and then
//! random schedules fill the time until nothing new appears. Every second random schedule pauses at known edges, which
//! samples further occurrences and combinations of them.

use super::frontier::{Frontier, Test};
use super::own_code::OwnEdges;
use super::policies::Policies;
use crate::program::site_index::SiteIndex;
use deadheat_confirm::Records;
use deadheat_model::search::{FULL_STACK, Observed, PauseLength, Reversals};
use deadheat_schedule::Rng;
use deadheat_wire::plan::{Base, Plan, Policy, ProcessName, Search};

/// The number of fixed schedules.
pub const FIXED: u32 = 4;
/// Scheduling points of a short time slice: enough for both parts of a compare-exchange loop.
const SHORT_SLICE: u64 = 2;
/// A thread that polls under a lock uses up each of its time slices. If short slices make a run this many times shorter,
/// all further schedules have them.
const POLLING_FACTOR: u64 = 8;
/// Switches that a schedule should not exceed by much. Each costs a refill of the processor's caches.
const MAX_SWITCHES: u64 = 4000;
/// Stack frames that tell locations apart. When there are too many edges to test, the search starts again with the next
/// smaller number.
const FRAMES: [u8; 5] = [FULL_STACK, 4, 3, 2, 1];
/// Edges are too many beyond this multiple of the runs that may test a single one, and beyond [`MIN_EDGE_LIMIT`].
const EDGES_PER_SINGLE_RUN: usize = 1;
const MIN_EDGE_LIMIT: usize = 128;
const MAX_EDGE_LIMIT: usize = 256;
/// Random schedules switch with these multiples of the requested probability in turn, in tenths.
const SWITCH_TENTHS: [u32; 4] = [10, 50, 25, 5];
/// A random schedule pauses at one in this many edges.
const SAMPLED_EDGES: u64 = 4;

/// A schedule to run.
#[derive(Clone, Debug)]
pub struct Schedule {
    base: Base,
    test: Test,
    reversals: Reversals,
    quantum: Option<u32>,
}

impl Schedule {
    /// Whether it is the default schedule, except that threads are paused at edges.
    pub fn tests_edges(&self) -> bool {
        self.base == Base::Fifo && !(self.test.sources.is_empty() && self.test.prefixes.is_empty())
    }

    /// `plan` with this schedule.
    pub fn apply(&self, plan: &Plan) -> Plan {
        let search = Search {
            base: self.base.clone(),
            prefixes: self.test.prefixes.clone(),
            reversals: self.reversals.clone(),
        };
        Plan {
            policy: Policy::Search(Box::new(search)),
            quantum: self.quantum.unwrap_or(plan.quantum),
            ..plan.clone()
        }
    }
}

/// See the module.
#[derive(Debug)]
pub struct Schedules {
    /// The edges seen so far.
    pub frontier: Frontier,
    /// Those of the user's code, once the others have lost frames.
    own: Option<OwnEdges>,
    policies: Policies,
    switch: u32,
    rng: Rng,
    /// Everything of a run's reversals that does not change.
    reversals: Reversals,
    /// The time slice of all further schedules, if the program polls.
    quantum: Option<u32>,
    /// The number of the schedule that runs the newest thread first.
    newest_at: u32,
    made: u32,
    random: u32,
    /// Whether the last random walk with all untested edges tested several.
    walks_pay: bool,
}

impl Schedules {
    /// For a program with this `baseline` run. With `accesses`, the watched accesses have edges too.
    pub fn new(frontier: Frontier, seed: u64, switch: u32, baseline: &Records, accesses: bool) -> Schedules {
        let policies = Policies::new(seed, switch, baseline);
        Schedules {
            frontier,
            own: None,
            switch,
            rng: Rng::new(seed),
            reversals: Reversals {
                frames: FRAMES[0],
                accesses,
                patience: (policies.steps, 0),
                ..Reversals::default()
            },
            // The baseline runs have not failed under the other order. A long run begins with that one all the same, since its
            // length is known.
            newest_at: u32::from(policies.steps > MAX_SWITCHES),
            policies,
            quantum: None,
            made: 0,
            random: 0,
            walks_pay: true,
        }
    }

    /// Makes the baseline's schedule the first.
    pub fn begin_with_baseline(&mut self) {
        self.newest_at = 1;
    }

    /// The number of schedules made so far.
    pub fn made(&self) -> u32 {
        self.made
    }

    /// Whether the edges are few enough to be told apart by all their frames.
    pub fn has_full_stacks(&self) -> bool {
        self.reversals.frames == FRAMES[0]
    }

    /// The edges that a complete search must test: the user's own, if they are kept apart, and all others.
    pub fn frontiers(&self) -> impl Iterator<Item = &Frontier> {
        self.own.iter().map(OwnEdges::frontier).chain([&self.frontier])
    }

    /// Whether fixed schedules or tests are left. Only the first `single` schedules may test a single edge or pair.
    pub fn has_tests(&self, single: u32) -> bool {
        let own = self.own.as_ref().is_some_and(|own| own.has_tests(single));
        own || self.made < FIXED || self.frontier.open() > 0 || self.made < single && self.frontier.has_pairs()
    }

    /// The next schedule; `single` is as in [`Schedules::has_tests`].
    pub fn next(&mut self, single: u32) -> Schedule {
        let number = self.made;
        self.made += 1;
        let own = self.own.as_mut().filter(|_| number >= FIXED);
        if let Some(test) = own.and_then(|own| own.next(single)) {
            let mut schedule = self.schedule(number, Base::Fifo, test);
            schedule.reversals.frames = FULL_STACK;
            return schedule;
        }
        let (base, test) = match number {
            _ if number == self.newest_at => (Base::Newest, Test::default()),
            0..=2 => (Base::Fifo, Test::default()),
            3 => (Base::Abreast, Test::default()),
            _ => self.next_test(single).unwrap_or_else(|| self.next_random()),
        };
        self.schedule(number, base, test)
    }

    /// A random schedule, whatever tests are left.
    pub fn random(&mut self) -> Schedule {
        let (base, test) = self.next_random();
        self.made += 1;
        self.schedule(self.made, base, test)
    }

    fn schedule(&mut self, number: u32, base: Base, test: Test) -> Schedule {
        let short_slice = (self.policies.steps / MAX_SWITCHES).max(SHORT_SLICE);
        Schedule {
            base,
            reversals: Reversals {
                seed: self.rng.bits(),
                sources: test.sources.clone(),
                length: test.length,
                ..self.reversals.clone()
            },
            test,
            quantum: (number == 2)
                .then(|| u32::try_from(short_slice).unwrap_or(u32::MAX))
                .or(self.quantum),
        }
    }

    fn next_test(&mut self, single: u32) -> Option<(Base, Test)> {
        // Half of the single runs are kept for pairs.
        let (left, open) = ((single + 1).saturating_sub(self.made), self.frontier.open());
        let alone = open <= left as usize / 2;
        if !alone && open > 1 && self.made.is_multiple_of(if self.walks_pay { 2 } else { 8 }) {
            // Pauses are one at a time, so a test hides those that fall into it. Another base reaches those first.
            return Some((self.walk(self.switch / 8), self.frontier.test_all()));
        }
        if let Some(test) = self.frontier.test_source(!alone) {
            return Some((Base::Fifo, test));
        }
        let test = (left > 0).then(|| self.frontier.test_pair())??;
        Some((Base::Fifo, test))
    }

    /// A random walk that switches with this probability, or less in a long run.
    fn walk(&mut self, switch: u32) -> Base {
        let most = (1024 * MAX_SWITCHES / self.policies.steps.max(1)).clamp(1, 1024) as u32;
        Base::Random {
            seed: self.rng.bits(),
            switch: switch.clamp(1, most),
        }
    }

    fn next_random(&mut self) -> (Base, Test) {
        let number = self.random;
        self.random += 1;
        let (seed, steps) = (self.rng.bits(), self.policies.steps.max(1));
        let tenths = SWITCH_TENTHS[(number / 4) as usize % SWITCH_TENTHS.len()];
        let base = match number % 8 {
            1 | 3 | 5 | 7 => self.walk(self.switch / 8),
            2 if steps <= MAX_SWITCHES => Base::Surw {
                seed,
                counts: self.policies.counts.clone(),
            },
            6 if steps <= MAX_SWITCHES => Base::Pos { seed },
            _ => self.walk(self.switch * tenths / 10),
        };
        let mut test = Test::default();
        if number % 2 == 1 {
            let sampled = self.frontier.locations().filter(|_| self.rng.chance(1, SAMPLED_EDGES));
            test.sources = sampled.collect();
            test.length = [PauseLength::Longest, PauseLength::Shortest][(number / 2 % 2) as usize];
        }
        (base, test)
    }

    /// Takes in the run of a schedule. Returns the number of new edges. With `sites`, it can tell the user's code from
    /// that of dependencies.
    pub fn observe(&mut self, schedule: &Schedule, records: &Records, single: u32, sites: Option<&SiteIndex>) -> usize {
        let processes = records.searches.iter().map(|of| (records.name(of.process), &of.record));
        let processes: Vec<(ProcessName, &Observed)> = processes.collect();
        if self.made == 1 {
            self.reversals.patience.1 = processes.iter().map(|(_, observed)| observed.yields).sum();
        }
        let steps = records.ended.as_ref().map_or(u64::MAX, |ended| ended.steps);
        if schedule.quantum.is_some() && self.quantum.is_none() && steps < self.policies.steps / POLLING_FACTOR {
            (self.quantum, self.policies.steps, self.reversals.patience.0) = (schedule.quantum, steps, steps);
        }
        if schedule.reversals.frames != self.reversals.frames {
            if let Some((own, sites)) = self.own.as_mut().zip(sites)
                && schedule.reversals.frames == FULL_STACK
            {
                own.observe(&schedule.test, records, sites);
            }
            return 1;
        }
        let (open, tested) = (self.frontier.open(), self.frontier.tested().count());
        let new = self.frontier.observe(&schedule.test, &processes);
        if schedule.test.prefixes.is_empty() && matches!(schedule.base, Base::Random { .. }) && open > 0 {
            self.walks_pay = tested + 1 < self.frontier.tested().count();
        }
        let limit = (EDGES_PER_SINGLE_RUN * single as usize).clamp(MIN_EDGE_LIMIT, MAX_EDGE_LIMIT);
        let coarser = FRAMES.into_iter().find(|frames| *frames < self.reversals.frames);
        if let Some(frames) = coarser.filter(|_| self.frontier.locations().count() > limit) {
            if let Some(sites) = sites.filter(|_| self.has_full_stacks()) {
                self.own = OwnEdges::of(&schedule.test, records, sites);
            }
            (self.reversals.frames, self.walks_pay) = (frames, true);
            self.frontier.restart();
        }
        new
    }
}
