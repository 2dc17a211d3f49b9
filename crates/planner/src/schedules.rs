//! The sequence of schedules of one search.
//!
//! Four fixed schedules come first: oldest thread first, newest thread first, short time slices, and all threads at
//! their first lock together. Then untested edges are tested together, then single edges, pairs and overlapping pauses while runs are cheap, and then
//! random schedules fill the time until nothing new appears. Every second random schedule pauses at known edges, which
//! samples further occurrences and combinations of them.

use crate::ablation::Rule;
use crate::effort::{MAX_RUNS, Settings};
use crate::frontier::{Frontier, Test};
use crate::item::{RunSummary, Scope};
use crate::own_code::OwnEdges;
use crate::policies::Policies;
use deadheat_model::search::{FULL_STACK, Observed, PauseLength, Prefix, Reversals};
use deadheat_schedule::Rng;
use deadheat_wire::plan::{Base, Plan, Policy, ProcessName, Search};

/// The number of fixed schedules.
pub const FIXED: u32 = 4;
/// Scheduling points of a short time slice: enough for both parts of a compare-exchange loop.
pub const SHORT_SLICE: u32 = 2;
/// A thread that polls under a lock uses up each of its time slices. If short slices make a run this many times shorter,
/// all further schedules have them.
const POLLING_FACTOR: u64 = 8;
/// Switches that a schedule should not exceed by much. Each costs a refill of the processor's caches.
pub(crate) const MAX_SWITCHES: u64 = 4000;
/// A woken thread does this many operations before the thread that has woken it goes on, in [`Schedule::woken_first`].
const MIN_PARALLEL_SLICE: u64 = 256;
/// Stack frames that tell locations apart. When there are too many edges to test, the search starts again with the next
/// smaller number.
const FRAMES: [u8; 5] = [FULL_STACK, 4, 3, 2, 1];
/// Random schedules switch with these multiples of the requested probability in turn, in tenths.
const SWITCH_TENTHS: [u32; 4] = [10, 50, 25, 5];
/// A random schedule pauses at one in this many edges.
const SAMPLED_EDGES: u64 = 4;
/// The lengths of its pauses, in turn. Some states take both a thread that is just overtaken and one that is late until the others rest.
const PAUSE_LENGTHS: [PauseLength; 3] = [PauseLength::Longest, PauseLength::Shortest, PauseLength::Mixed];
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
    has_fork_edges: bool,
    has_try_lock_edges: bool,
    /// Its edges are those between calls of the C library.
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

    /// The schedule in which new and woken threads go first. Its time slices are as short as the number of switches allows in a program
    /// with this first run.
    pub fn woken_first(first: &RunSummary) -> Schedule {
        let slice = (first.steps() / MAX_SWITCHES).max(MIN_PARALLEL_SLICE);
        Schedule {
            quantum: u32::try_from(slice).ok(),
            ..Schedule::of(Base::Newest)
        }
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

    /// The time slices that a run of this schedule recorded, which runs in other modes can follow.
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

    /// Whether its locations are made of full stacks.
    pub(crate) fn has_full_stacks(&self) -> bool {
        self.reversals.frames == FULL_STACK
    }

    /// Whether it is the default schedule, except that threads are paused at edges.
    pub fn tests_edges(&self) -> bool {
        self.base == Base::Fifo
            && self.test.length != PauseLength::Overlapping
            && !(self.test.sources.is_empty() && self.test.prefixes.is_empty())
    }

    /// `plan` with this schedule.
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
        if self.has_long_waits {
            (plan.extension.third.min_wait_ns, plan.extension.second.max_steps) = (LONG_WAIT_NS, 2 * Scope::LONG_STEPS);
        }
        plan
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
    made: u32,
    random: u32,
    /// Whether the last random walk with all untested edges tested several.
    walks_pay: bool,
    /// Whether the pairs that got no run of their own have had one together.
    has_packed_pairs: bool,
    /// The number of edges that were forgotten, until a run has shown them with fewer frames.
    pub forgotten: u32,
    /// The program has threads and child processes.
    has_fork_edges: bool,
    /// One of its runs has tried a lock.
    has_try_lock_edges: bool,
    /// The rule that an ablation has turned off.
    ablated: Option<Rule>,
}

impl Schedules {
    /// For a program with this `first` run. With `accesses`, the watched accesses have edges too.
    pub fn new(settings: &Settings, first: &RunSummary, accesses: bool) -> Schedules {
        let (seed, switch) = (settings.seed, settings.switch);
        let policies = Policies::new(seed, switch, &first.thread_steps);
        Schedules {
            frontier: Frontier::default(),
            own: None,
            switch,
            rng: Rng::new(seed),
            reversals: Reversals {
                frames: FRAMES[0],
                accesses,
                patience: (
                    policies.steps,
                    first.processes.iter().map(|(_, observed)| observed.yields).sum(),
                ),
                ..Reversals::default()
            },
            policies,
            quantum: None,
            made: 0,
            random: 0,
            walks_pay: true,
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

    /// The schedules that may test a single edge or pair, of which the effort allows this many.
    fn singles(&self, allowed: u32) -> u32 {
        if self.uses(Rule::EdgePairs) { allowed } else { 0 }
    }

    /// Leaves out this many of the fixed schedules.
    pub fn skip(&mut self, fixed: u32) {
        self.made = fixed;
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

    /// Whether fixed schedules or tests are left. Only the first `singles` schedules may test a single edge or pair.
    pub fn has_tests(&self, singles: u32) -> bool {
        if !self.uses(Rule::EdgeTests) {
            return self.made < FIXED;
        }
        let singles = self.singles(singles);
        let own = self.own.as_ref().is_some_and(|own| own.has_tests(singles));
        own || self.forgotten > 0
            || self.made < FIXED
            || self.frontier.open() > 0
            || self.uses(Rule::EdgesToFree) && self.frontier.has_edges_to_free()
            || self.made < singles && self.frontier.has_pairs()
            || self.has_pairs_to_pack(singles)
    }

    fn has_pairs_to_pack(&self, singles: u32) -> bool {
        singles > FIXED && !self.has_packed_pairs && self.frontier.has_new_pairs()
    }

    /// The next schedule.
    pub fn next(&mut self, singles: u32) -> Schedule {
        let fixed = [(1, Rule::Newest), (2, Rule::ShortSlices), (3, Rule::Abreast)];
        self.made += u32::from(self.ablated.is_some_and(|rule| fixed.contains(&(self.made, rule))));
        let (number, singles, tests_edges) = (self.made, self.singles(singles), self.uses(Rule::EdgeTests));
        self.made += 1;
        let own = self.own.as_mut().filter(|_| number >= FIXED && tests_edges);
        if let Some(test) = own.and_then(|own| own.next(singles, self.frontier.open() > 0)) {
            let mut schedule = self.schedule(number, Base::Fifo, test);
            schedule.reversals.frames = FULL_STACK;
            return schedule;
        }
        let (base, test) = match number {
            1 => (Base::Newest, Test::default()),
            0 | 2 => (Base::Fifo, Test::default()),
            3 => (Base::Abreast, Test::default()),
            _ if !tests_edges => self.next_random(),
            _ => self.next_test(singles).unwrap_or_else(|| self.next_random()),
        };
        self.schedule(number, base, test)
    }

    /// A random schedule, whatever tests are left.
    pub fn random(&mut self) -> Schedule {
        let (base, test) = self.next_random();
        self.made += 1;
        self.schedule(self.made, base, test)
    }

    /// A schedule that pauses at all these locations, ascending. The one with `number` 0 is the default schedule otherwise.
    pub fn pausing_at(&mut self, sources: Vec<u64>, number: u32) -> Schedule {
        let base = if number == 0 {
            Base::Fifo
        } else {
            self.walk(self.switch / 8)
        };
        self.made += 1;
        self.schedule(
            self.made,
            base,
            Test {
                sources,
                ..Test::default()
            },
        )
    }

    fn schedule(&mut self, number: u32, base: Base, test: Test) -> Schedule {
        let short_slice = (self.policies.steps / MAX_SWITCHES).max(SHORT_SLICE.into());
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
            has_long_waits: false,
            has_fork_edges: self.has_fork_edges,
            has_try_lock_edges: self.has_try_lock_edges,
            is_at_calls: false,
        }
    }

    fn next_test(&mut self, singles: u32) -> Option<(Base, Test)> {
        let open = self.frontier.open();
        if (open == 0 || self.made % 4 == 3)
            && self.uses(Rule::EdgesToFree)
            && let Some(test) = self.frontier.test_edge_to_free()
        {
            return Some((Base::Fifo, test));
        }
        if open > 1 && self.made.is_multiple_of(if self.walks_pay { 2 } else { 8 }) {
            // Pauses are one at a time, so a test hides those that fall into it. Another base reaches those first.
            return Some((self.walk(self.switch / 8), self.frontier.test_all()));
        }
        let may_pack = self.has_pairs_to_pack(singles);
        let frontier = &mut self.frontier;
        let test = match frontier.test_source(true) {
            None if self.made > singles && may_pack => {
                self.has_packed_pairs = true;
                Some(frontier.test_new_pairs())
            }
            None if self.made > singles => None,
            // The three kinds take turns.
            None => {
                let kinds = [
                    Frontier::test_alone,
                    Frontier::test_pair,
                    Frontier::test_overlap,
                    Frontier::test_pair,
                ];
                (0..kinds.len()).find_map(|next| kinds[(self.made as usize + next) % kinds.len()](frontier))
            }
            test => test,
        };
        Some((Base::Fifo, test?))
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
        if number % 2 == 1 && self.uses(Rule::SampledPauses) {
            let sampled = self.frontier.locations().filter(|_| self.rng.chance(1, SAMPLED_EDGES));
            test.sources = sampled.collect();
            test.length = PAUSE_LENGTHS[(number / 2) as usize % PAUSE_LENGTHS.len()];
        }
        (base, test)
    }

    /// Takes in the run of a schedule. Returns the number of new edges.
    pub fn observe(&mut self, schedule: &Schedule, run: &RunSummary, singles: u32) -> usize {
        let processes: Vec<(ProcessName, &Observed)> = run.processes.iter().map(|(name, seen)| (*name, seen)).collect();
        let steps = if run.thread_steps.is_empty() {
            u64::MAX
        } else {
            run.steps()
        };
        self.has_try_lock_edges |= run.tries_locks;
        if schedule.quantum.is_some() && self.quantum.is_none() && steps < self.policies.steps / POLLING_FACTOR {
            (self.quantum, self.policies.steps, self.reversals.patience.0) = (schedule.quantum, steps, steps);
        }
        if schedule.reversals.frames != self.reversals.frames {
            if let Some(own) = self.own.as_mut().filter(|_| schedule.has_full_stacks()) {
                own.observe(&schedule.test, run);
            }
            return 1;
        }
        let (open, tested) = (self.frontier.open(), self.frontier.tested().count());
        let new = self.frontier.observe(&schedule.test, &processes);
        self.forgotten = 0;
        if schedule.test.prefixes.is_empty() && matches!(schedule.base, Base::Random { .. }) && open > 0 {
            self.walks_pay = tested + 1 < self.frontier.tested().count();
        }
        // Edges are too many if they outnumber the runs that may test a single one. Four tested ones count as one, since their tests are lost too.
        let edges = self.frontier.untested().count() + self.frontier.tested().count() / 4;
        let coarser = FRAMES.into_iter().find(|frames| *frames < self.reversals.frames);
        if let Some(frames) = coarser.filter(|_| edges > singles.clamp(MAX_RUNS / 2, MAX_RUNS) as usize) {
            if self.has_full_stacks() {
                self.own = OwnEdges::of(&schedule.test, run);
            }
            (self.reversals.frames, self.walks_pay) = (frames, true);
            self.forgotten = self.frontier.locations().count() as u32;
            self.frontier.restart();
        }
        new
    }
}
