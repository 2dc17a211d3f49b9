//! The sequence of schedules of one search.
//!
//! The default schedule is followed by an *opening* of runs with ranked pauses, in which the newest and the oldest thread go first
//! by turns. They pause most often at the edges that are still untested, and one run has no pauses.
//! After that, every second run tests the edges that are left, and then
//! single edges and pairs while runs are cheap. Pairs that get no run of their own share one.
//! The others have ranked pauses again, or are random walks once no test is left.
//! No policy here depends on code addresses, since a failure is repeated in the plain bodies.

use crate::ablation::Rule;
use crate::effort::{MAX_RUNS, Settings};
use crate::frontier::{Frontier, Test};
use crate::item::{RunSummary, Scope};
use deadheat_model::search::{FULL_STACK, Observed, Prefix, Reversals};
use deadheat_schedule::Rng;
use deadheat_wire::extension::StallLimit;
use deadheat_wire::plan::{Base, Plan, Policy, ProcessName, Search};
use std::collections::BTreeSet;

/// The number of fixed schedules, which every search runs.
pub const FIXED: u32 = 4;
/// The number of schedules before the first edge test. Their random pauses find more bugs per run, but may never test some edges.
pub(crate) const OPENING: u32 = 9;
/// The approximate limit on thread switches in one schedule. Each switch costs a refill of the processor's caches.
pub(crate) const MAX_SWITCHES: u64 = 4000;
/// The shortest time slice in the runs that open a search. A thread that polls uses up each of its slices.
const MIN_PARALLEL_SLICE: u64 = 256;
/// The numbers of stack frames that identify a location. When there are too many edges to test, the search starts again with the next
/// smaller number.
const FRAMES: [u8; 5] = [FULL_STACK, 4, 3, 2, 1];
/// The number of scheduling points that a pause may last in the one schedule with long pauses, however short the first run was.
const LONG_LAG: u64 = 1 << 16;
/// The shortest wait of [`Schedule::with_long_waits`].
const LONG_WAIT_NS: u64 = 1_000_000_000;

/// A schedule to run.
#[derive(Clone, Debug, serde::Serialize)]
pub struct Schedule {
    base: Base,
    test: Test,
    reversals: Reversals,
    quantum: Option<u32>,
    has_long_waits: bool,
    /// No sleep or timeout expires during a pause.
    skips_no_time: bool,
    has_fork_edges: bool,
    has_try_lock_edges: bool,
    /// The schedule's edges are those between calls of the C library.
    is_at_calls: bool,
}

impl Schedule {
    /// The schedule of every test's first run: the oldest thread first, with edges observed.
    pub fn first() -> Schedule {
        let mut schedule = Schedule::of(Base::Fifo);
        schedule.reversals.frames = FULL_STACK;
        schedule
    }

    /// A schedule that observes no edges.
    pub(crate) fn of(base: Base) -> Schedule {
        Schedule {
            base,
            test: Test::default(),
            reversals: Reversals::default(),
            quantum: None,
            has_long_waits: false,
            skips_no_time: false,
            has_fork_edges: false,
            has_try_lock_edges: false,
            is_at_calls: false,
        }
    }

    /// The default schedule, with long sleeps and timeouts. Threads that tick quickly then do not use up a
    /// bounded run before a program's periodic work is due.
    pub fn with_long_waits() -> Schedule {
        Schedule {
            has_long_waits: true,
            ..Schedule::of(Base::Fifo)
        }
    }

    /// The two schedules of the quick effort. New and woken threads go first in both, and the second also has ranked random pauses.
    pub fn in_parallel(settings: &Settings, first: &RunSummary) -> [Schedule; 2] {
        let mut schedules = Schedules::new(settings, first);
        let mut without_pauses = schedules.sliced(Base::Newest, Test::default());
        without_pauses.reversals.frames = 0;
        [without_pauses, schedules.ranked_without_stalls(Base::Newest, first)]
    }

    /// Creates `count` further schedules with ranked random pauses. They do not depend on each other's results.
    pub fn with_ranked_pauses(settings: &Settings, first: &RunSummary, count: u32) -> Vec<Schedule> {
        let mut schedules = Schedules::new(settings, first);
        // The search and the quick effort have had the schedules of the usual seed.
        schedules.rng = Rng::new(!settings.seed);
        let bases = [Base::Fifo, Base::Newest].into_iter().cycle().take(count as usize);
        bases.map(|base| schedules.ranked_without_stalls(base, first)).collect()
    }

    /// The schedule in which threads take turns at every operation, so that their work overlaps.
    pub fn lock_step() -> Schedule {
        Schedule {
            quantum: Some(1),
            ..Schedule::of(Base::Fifo)
        }
    }

    /// The default schedule with this test of the edges between calls of the C library.
    pub(crate) fn at_calls(test: Test, first: &RunSummary) -> Schedule {
        let mut schedule = Schedule::first();
        (schedule.reversals.sources, schedule.reversals.patience.0) = (test.sources.clone(), first.steps());
        Schedule {
            test,
            is_at_calls: true,
            ..schedule
        }
    }

    /// A schedule that replays the time slices which `run` recorded, also in other modes. If the record is incomplete, a copy of `self`.
    pub(crate) fn as_recorded(&self, run: &RunSummary) -> Schedule {
        if run.processes.is_empty() || run.processes.iter().any(|(_, observed)| observed.truncated) {
            return self.clone();
        }
        let prefix = |observed: &Observed| Prefix {
            slices: observed.slices.clone(),
            reverse: None,
        };
        let mut recorded = Schedule::of(Base::Fifo);
        recorded.test.prefixes = run
            .processes
            .iter()
            .map(|(name, observed)| (*name, prefix(observed)))
            .collect();
        recorded.quantum = self.quantum;
        recorded
    }

    /// A copy of this schedule with another seed for the random choice of its pauses.
    pub(crate) fn with_seed(&self, seed: u64) -> Schedule {
        let mut schedule = self.clone();
        schedule.reversals.seed = seed;
        schedule
    }

    /// Whether this schedule identifies the locations of edges by their full stacks.
    pub(crate) fn has_full_stacks(&self) -> bool {
        self.reversals.frames == FULL_STACK
    }

    /// Whether this schedule is the default one with pauses at given edges.
    pub fn tests_edges(&self) -> bool {
        self.base == Base::Fifo && !(self.test.sources.is_empty() && self.test.prefixes.is_empty())
    }

    /// Returns a copy of `plan` that runs under this schedule.
    pub fn apply(&self, plan: &Plan) -> Plan {
        let search = Search {
            base: self.base.clone(),
            prefixes: self.test.prefixes.clone(),
            reversals: self.reversals.clone(),
        };
        let mut plan = Plan {
            policy: Policy::Search(Box::new(search)),
            quantum: self.quantum.unwrap_or(plan.quantum),
            ..plan.clone()
        };
        plan.extension.third.has_fork_edges = self.has_fork_edges;
        plan.extension.third.has_try_lock_edges = self.has_try_lock_edges;
        plan.extension.third.schedules_calls = self.is_at_calls;
        if self.skips_no_time {
            // The time that passes by work still counts as a stall.
            plan.extension.third.overdue_ns = Some(0);
            plan = plan.with_stall_limit(StallLimit { ns: 0, fast_steps: 0 });
        }
        if self.has_long_waits {
            (plan.extension.third.min_wait_ns, plan.extension.second.max_steps) = (LONG_WAIT_NS, 2 * Scope::LONG_STEPS);
        }
        plan
    }
}

/// Generates the schedules of one edge search: the default schedule, then runs with random pauses, then also tests of edges.
#[derive(Debug)]
pub struct Schedules {
    /// The edges seen so far.
    pub frontier: Frontier,
    /// The scheduling points of the first run.
    steps: u64,
    switch: u32,
    rng: Rng,
    /// The settings for reversing edges that all runs of this search share.
    reversals: Reversals,
    /// The number of schedules that were made or left out so far.
    pub made: u32,
    /// The runs are very expensive and the program's beginning was already searched, so the schedules only test edges.
    pub only_tests: bool,
    /// The number of schedules with ranked random pauses so far.
    ranked: u32,
    /// The pairs of locations that get no run of their own have been tested together in one run.
    has_packed_pairs: bool,
    /// The number of edges that were discarded when the stack depth was reduced. Reset once a run with the new depth is observed.
    pub forgotten: u32,
    /// The program has threads and child processes.
    has_fork_edges: bool,
    /// A run of the program has made a try-lock call.
    has_try_lock_edges: bool,
    /// The rule that an ablation has turned off.
    ablated: Option<Rule>,
}

impl Schedules {
    /// Creates the sequence of schedules for a program whose first run was `first`.
    pub fn new(settings: &Settings, first: &RunSummary) -> Schedules {
        let steps = first.steps();
        let yields = first.processes.iter().map(|(_, observed)| observed.yields).sum();
        Schedules {
            frontier: Frontier::default(),
            switch: settings.switch,
            rng: Rng::new(settings.seed),
            reversals: Reversals {
                frames: FRAMES[0],
                patience: (steps, yields),
                ..Reversals::default()
            },
            steps,
            made: 0,
            only_tests: false,
            ranked: 0,
            has_packed_pairs: false,
            forgotten: 0,
            has_fork_edges: (2..first.counts.threads).contains(&(first.processes.len() as u64)),
            has_try_lock_edges: first.tries_locks,
            ablated: settings.ablated,
        }
    }

    fn uses(&self, rule: Rule) -> bool {
        self.ablated != Some(rule)
    }

    /// The number of schedules that may test a single edge: `allowed`, or 0 if an ablation has turned such tests off.
    fn singles(&self, allowed: u32) -> u32 {
        if self.uses(Rule::SingleEdges) { allowed } else { 0 }
    }

    /// Whether the edges are few enough to be told apart by all their frames.
    pub fn has_full_stacks(&self) -> bool {
        self.reversals.frames == FRAMES[0]
    }

    /// Whether fixed schedules or tests are left. Only the first `singles` schedules may test a single edge.
    pub fn has_tests(&self, singles: u32) -> bool {
        let has_tests = self.forgotten > 0
            || self.frontier.open() > 0
            || self.uses(Rule::EdgesToFree) && self.frontier.has_edges_to_free()
            || self.made < self.singles(singles) && self.frontier.has_singles()
            || self.has_pairs_to_pack(singles);
        self.made < FIXED || has_tests && self.uses(Rule::EdgeTests)
    }

    fn has_pairs_to_pack(&self, singles: u32) -> bool {
        singles > FIXED && !self.has_packed_pairs && self.uses(Rule::Pairs) && self.frontier.pairs.has_new()
    }

    /// The next schedule.
    pub fn next(&mut self, singles: u32) -> Schedule {
        match self.made {
            0 => self.schedule(Base::Fifo, Test::default()),
            _ if self.only_tests => self.next_test(0).unwrap_or_else(|| self.ranked()),
            // Workers that take turns overlap as on several cores. A pause would let one of them do all the work.
            2 if self.uses(Rule::Newest) => self.sliced(Base::Newest, Test::default()),
            made if made == OPENING + 1 && self.uses(Rule::LongLag) && self.uses(Rule::EdgeTests) => self.long_lag(),
            made if made < OPENING || made % 2 == 0 => self.ranked(),
            _ => self.next_test(self.singles(singles)).unwrap_or_else(|| {
                let walk = self.walk(self.switch);
                self.schedule(walk, Test::default())
            }),
        }
    }

    fn ranked(&mut self) -> Schedule {
        self.ranked += 1;
        let is_newest = self.ranked % 2 == 1 && self.uses(Rule::Newest);
        let test = self.uses(Rule::RankedPauses).then(|| self.frontier.test_ranked());
        self.sliced(
            if is_newest { Base::Newest } else { Base::Fifo },
            test.unwrap_or_default(),
        )
    }

    /// A schedule with ranked pauses at the first run's edges. No timeout expires in a pause: timing assumptions take many runs to check.
    fn ranked_without_stalls(&mut self, base: Base, first: &RunSummary) -> Schedule {
        let edges = first.processes.iter().flat_map(|(_, observed)| &observed.edges);
        let sources = BTreeSet::from_iter(edges.map(|edge| edge.source.location));
        Schedule {
            skips_no_time: true,
            ..self.sliced(base, Test::ranked(Vec::from_iter(sources)))
        }
    }

    /// A schedule whose pauses last long enough for a loop to reach the code that it runs only now and then.
    fn long_lag(&mut self) -> Schedule {
        let mut schedule = self.pausing_at(self.frontier.locations().collect(), 0);
        schedule.reversals.patience.0 = schedule.reversals.patience.0.max(LONG_LAG);
        schedule
    }

    /// A schedule with the shortest time slice that gives a run no more than [`MAX_SWITCHES`].
    fn sliced(&mut self, base: Base, test: Test) -> Schedule {
        Schedule {
            quantum: u32::try_from((self.steps / MAX_SWITCHES).max(MIN_PARALLEL_SLICE)).ok(),
            ..self.schedule(base, test)
        }
    }

    /// A schedule that pauses at all `sources`, which must be sorted. It follows the default schedule if `number` is 0, else a random one.
    pub fn pausing_at(&mut self, sources: Vec<u64>, number: u32) -> Schedule {
        let base = if number == 0 {
            Base::Fifo
        } else {
            self.walk(self.switch / 8)
        };
        let test = Test {
            sources,
            ..Test::default()
        };
        self.schedule(base, test)
    }

    fn schedule(&mut self, base: Base, test: Test) -> Schedule {
        self.made += 1;
        Schedule {
            reversals: Reversals {
                seed: self.rng.bits(),
                sources: test.sources.clone(),
                length: test.length,
                ..self.reversals.clone()
            },
            test,
            has_fork_edges: self.has_fork_edges,
            has_try_lock_edges: self.has_try_lock_edges,
            ..Schedule::of(base)
        }
    }

    fn next_test(&mut self, singles: u32) -> Option<Schedule> {
        if !self.uses(Rule::EdgeTests) {
            return None;
        }
        let is_open = self.frontier.open() > 0;
        let is_turn_of_free = (!is_open || self.made % 4 == 3) && self.uses(Rule::EdgesToFree);
        let test = (is_turn_of_free.then(|| self.frontier.test_edge_to_free()).flatten())
            .or_else(|| self.frontier.test_source())
            .or_else(|| self.next_single(singles))?;
        Some(self.schedule(Base::Fifo, test))
    }

    /// Tests one edge or one pair of locations, alternately. When no more such tests are allowed, the remaining pairs share one test.
    fn next_single(&mut self, singles: u32) -> Option<Test> {
        if self.made >= singles {
            let packs = self.has_pairs_to_pack(singles);
            self.has_packed_pairs |= packs;
            return packs.then(|| self.frontier.pairs.test_new());
        }
        let (uses_pairs, frontier) = (self.uses(Rule::Pairs), &mut self.frontier);
        let alone = (self.made % 4 == 1 || !uses_pairs)
            .then(|| frontier.test_alone())
            .flatten();
        alone
            .or_else(|| frontier.test_pair().filter(|_| uses_pairs))
            .or_else(|| frontier.test_alone())
    }

    /// A random schedule that switches threads with probability `switch`/1024, or less often in a long run.
    fn walk(&mut self, switch: u32) -> Base {
        let most = (1024 * MAX_SWITCHES / self.steps).clamp(1, 1024) as u32;
        Base::Random {
            seed: self.rng.bits(),
            switch: switch.clamp(1, most),
        }
    }

    /// Takes in the run of a schedule. Returns the number of new edges.
    pub fn observe(&mut self, schedule: &Schedule, run: &RunSummary, singles: u32) -> usize {
        let processes: Vec<(ProcessName, &Observed)> = run.processes.iter().map(|(name, seen)| (*name, seen)).collect();
        self.has_try_lock_edges |= run.tries_locks;
        if schedule.reversals.frames != self.reversals.frames {
            return 1;
        }
        let new = self.frontier.observe(&schedule.test, &processes);
        self.forgotten = 0;
        // The edges that only a long lag has shown need one for their tests too.
        if new > 0 && schedule.reversals.patience.0 == LONG_LAG {
            self.reversals.patience.0 = self.reversals.patience.0.max(LONG_LAG);
        }
        // Edges are too many if they outnumber the runs that may test a single one. Four tested ones count as one, since their tests are lost too.
        let edges = self.frontier.untested().count() + self.frontier.tested().count() / 4;
        let coarser = FRAMES.into_iter().find(|frames| *frames < self.reversals.frames);
        if let Some(frames) = coarser.filter(|_| edges > singles.clamp(MAX_RUNS / 2, MAX_RUNS) as usize) {
            self.reversals.frames = frames;
            self.forgotten = self.frontier.locations().count() as u32;
            self.frontier = Frontier::default();
        }
        new
    }
}
