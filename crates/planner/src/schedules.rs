//! The sequence of schedules of one edge search, which tries to reverse edges (conflicting operations of two threads).
//!
//! The default schedule is followed by an *opening* of runs with ranked pauses (threads pause at random and resume in random order), in
//! which the newest and the oldest thread go first by turns. They pause most often at the edges that are still untested, and one run has no
//! pauses. After that, every second run tests the edges that are left, and then single edges and pairs while runs are cheap. Pairs that get
//! no run of their own share one. The others have ranked pauses again, or are random schedules once no test is left.
//! No policy here depends on code addresses, since a failure is repeated in the uninstrumented copies of the functions.

use crate::ablation::Rule;
use crate::effort::{MAX_BUDGETED_RUNS, PlannerSettings};
use crate::frontier::{EdgeFrontier, EdgeTest};
use crate::item::{RunSummary, Scope};
use deadheat_model::search::{FULL_STACK, Observed, Prefix, Reversals};
use deadheat_schedule::Rng;
use deadheat_wire::extension::StallLimit;
use deadheat_wire::plan::{Base, Plan, Policy, ProcessName, Search};
use std::collections::BTreeSet;

/// The number of fixed schedules, which every search runs.
pub const FIXED_SCHEDULES: u32 = 4;
/// The schedules before the first that pauses at a chosen conflict. Their random pauses find more bugs per run, but may miss conflicts.
pub(crate) const RUNS_BEFORE_TESTS: u32 = 9;
/// The approximate limit on thread switches in one schedule. Each switch costs a refill of the processor's caches.
pub(crate) const MAX_RUN_SWITCHES: u64 = 4000;
/// The shortest time slice in the runs that open a search. A thread that polls uses up each of its slices.
const MIN_TIME_SLICE: u64 = 256;
/// The numbers of stack frames that identify a location. When there are too many edges (pairs of conflicting operations) to test, the
/// search starts again with the next smaller number.
const STACK_DEPTHS: [u8; 5] = [FULL_STACK, 4, 3, 2, 1];
/// The number of scheduling points that a pause may last in the one schedule with long pauses, however short the first run was.
const LONG_PAUSE_STEPS: u64 = 1 << 16;
/// The minimum length, in nanoseconds, of sleeps and timeouts under the schedule of [`PauseSchedule::with_long_waits`].
const LONG_WAIT_NS: u64 = 1_000_000_000;

/// A thread schedule for one run: a base scheduling policy, and the places at which threads are paused to reverse conflicts.
#[derive(Clone, Debug, serde::Serialize)]
pub struct PauseSchedule {
    base: Base,
    test: EdgeTest,
    reversals: Reversals,
    quantum: Option<u32>,
    has_long_waits: bool,
    /// No sleep or timeout expires during a pause.
    skips_no_time: bool,
    has_fork_edges: bool,
    has_try_lock_edges: bool,
    /// Whether calls of the C library are scheduling points, so that the conflicts which this schedule reverses are between such calls.
    is_at_calls: bool,
}

impl PauseSchedule {
    /// The schedule of every test's first run: the oldest thread goes first, and conflicting operations of different threads are recorded.
    pub fn for_first_run() -> PauseSchedule {
        let mut schedule = PauseSchedule::from_base(Base::Fifo);
        schedule.reversals.frames = FULL_STACK;
        schedule
    }

    /// Creates a schedule that only follows the base policy: it pauses no thread and records no conflicting operations.
    pub(crate) fn from_base(base: Base) -> PauseSchedule {
        PauseSchedule {
            base,
            test: EdgeTest::default(),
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
    pub fn with_long_waits() -> PauseSchedule {
        PauseSchedule {
            has_long_waits: true,
            ..PauseSchedule::from_base(Base::Fifo)
        }
    }

    /// The two schedules of the quick effort level. New and woken threads go first in both, and the second also pauses threads at random.
    pub fn for_quick_effort(settings: &PlannerSettings, first: &RunSummary) -> [PauseSchedule; 2] {
        let mut schedules = ScheduleSequence::new(settings, first);
        let mut without_pauses = schedules.with_short_slices(Base::Newest, EdgeTest::default());
        without_pauses.reversals.frames = 0;
        [without_pauses, schedules.pauses_without_timeouts(Base::Newest, first)]
    }

    /// Creates `count` further schedules that pause threads at random and resume them in random order. None depends on another's result.
    pub fn with_random_pauses(settings: &PlannerSettings, first: &RunSummary, count: u32) -> Vec<PauseSchedule> {
        let mut schedules = ScheduleSequence::new(settings, first);
        // The search and the quick effort have had the schedules of the usual seed.
        schedules.rng = Rng::new(!settings.seed);
        let bases = [Base::Fifo, Base::Newest].into_iter().cycle().take(count as usize);
        bases
            .map(|base| schedules.pauses_without_timeouts(base, first))
            .collect()
    }

    /// The schedule in which threads take turns at every operation, so that their work overlaps.
    pub fn lock_step() -> PauseSchedule {
        PauseSchedule {
            quantum: Some(1),
            ..PauseSchedule::from_base(Base::Fifo)
        }
    }

    /// The default schedule with the pauses of `test`, which try to reverse conflicting calls of the C library.
    pub(crate) fn for_libc_calls(test: EdgeTest, first: &RunSummary) -> PauseSchedule {
        let mut schedule = PauseSchedule::for_first_run();
        (schedule.reversals.sources, schedule.reversals.patience.0) = (test.sources.clone(), first.total_steps());
        PauseSchedule {
            test,
            is_at_calls: true,
            ..schedule
        }
    }

    /// A schedule that replays the time slices which `run` recorded, also in other modes. If the record is incomplete, a copy of `self`.
    pub(crate) fn replay_of(&self, run: &RunSummary) -> PauseSchedule {
        if run.processes.is_empty() || run.processes.iter().any(|(_, observed)| observed.truncated) {
            return self.clone();
        }
        let prefix = |observed: &Observed| Prefix {
            slices: observed.slices.clone(),
            reverse: None,
        };
        let mut recorded = PauseSchedule::from_base(Base::Fifo);
        recorded.test.prefixes = run
            .processes
            .iter()
            .map(|(name, observed)| (*name, prefix(observed)))
            .collect();
        recorded.quantum = self.quantum;
        recorded
    }

    /// A copy of this schedule with another seed for the random choice of its pauses.
    pub(crate) fn with_seed(&self, seed: u64) -> PauseSchedule {
        let mut schedule = self.clone();
        schedule.reversals.seed = seed;
        schedule
    }

    /// Whether this schedule identifies the location of a conflicting operation by its full call stack, and not only by the top frames.
    pub(crate) fn has_full_stacks(&self) -> bool {
        self.reversals.frames == FULL_STACK
    }

    /// Whether this schedule is the default one with pauses that try to reverse given edges (pairs of conflicting operations).
    pub fn is_edge_test(&self) -> bool {
        self.base == Base::Fifo && !(self.test.sources.is_empty() && self.test.prefixes.is_empty())
    }

    /// Returns a copy of `plan` that runs under this schedule.
    pub fn apply_to_plan(&self, plan: &Plan) -> Plan {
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
            (plan.extension.third.min_wait_ns, plan.extension.second.max_steps) =
                (LONG_WAIT_NS, 2 * Scope::LONG_RUN_STEPS);
        }
        plan
    }
}

/// Generates the schedules that try to reverse conflicting operations: the default one, then random pauses, then also targeted pauses.
#[derive(Debug)]
pub struct ScheduleSequence {
    /// The edges (conflicting operations of two threads) that runs have shown so far, with their test status.
    pub frontier: EdgeFrontier,
    /// The scheduling points of the first run.
    steps: u64,
    switch: u32,
    rng: Rng,
    /// The settings for pausing threads to reverse conflicting operations, which all runs of this search share.
    reversals: Reversals,
    /// The number of schedules that were made or left out so far.
    pub made: u32,
    /// The runs are very expensive and the program's beginning was already searched, so only pauses at chosen conflicts are tried.
    pub only_tests: bool,
    /// The number of schedules made so far that pause threads at random and resume them in random order.
    ranked: u32,
    /// The pairs of locations that get no run of their own have been tested together in one run.
    has_packed_pairs: bool,
    /// The number of known conflicts that were discarded when the stack depth was reduced. Reset by the first run with the new depth.
    pub forgotten: u32,
    /// The program has threads and child processes.
    has_fork_edges: bool,
    /// A run of the program has made a try-lock call.
    has_try_lock_edges: bool,
    /// The rule that an ablation has turned off.
    ablated: Option<Rule>,
}

impl ScheduleSequence {
    /// Creates the sequence of schedules for a program whose first run was `first`.
    pub fn new(settings: &PlannerSettings, first: &RunSummary) -> ScheduleSequence {
        let steps = first.total_steps();
        let yields = first.processes.iter().map(|(_, observed)| observed.yields).sum();
        ScheduleSequence {
            frontier: EdgeFrontier::default(),
            switch: settings.switch,
            rng: Rng::new(settings.seed),
            reversals: Reversals {
                frames: STACK_DEPTHS[0],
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

    fn uses_rule(&self, rule: Rule) -> bool {
        self.ablated != Some(rule)
    }

    /// The number of schedules that may each test one conflict alone: `allowed`, or 0 if an ablation has turned such tests off.
    fn max_single_tests(&self, allowed: u32) -> u32 {
        if self.uses_rule(Rule::SingleEdges) { allowed } else { 0 }
    }

    /// Whether conflicting operations are still told apart by their full call stacks. The depth is reduced when there are too many.
    pub fn has_full_stacks(&self) -> bool {
        self.reversals.frames == STACK_DEPTHS[0]
    }

    /// Whether fixed schedules or attempts to reverse a conflict are left. Only the first `singles` schedules may test one conflict alone.
    pub fn has_tests_left(&self, singles: u32) -> bool {
        let has_tests = self.forgotten > 0
            || self.frontier.pending_count() > 0
            || self.uses_rule(Rule::EdgesToFree) && self.frontier.has_edges_ending_in_free()
            || self.made < self.max_single_tests(singles) && self.frontier.has_single_edge_tests()
            || self.needs_joint_pair_test(singles);
        self.made < FIXED_SCHEDULES || has_tests && self.uses_rule(Rule::EdgeTests)
    }

    fn needs_joint_pair_test(&self, singles: u32) -> bool {
        singles > FIXED_SCHEDULES
            && !self.has_packed_pairs
            && self.uses_rule(Rule::Pairs)
            && self.frontier.pairs.has_untested_pair()
    }

    /// Generates the next schedule of the sequence. Only the first `singles` schedules may be spent on reversing one conflict alone.
    pub fn next_schedule(&mut self, singles: u32) -> PauseSchedule {
        match self.made {
            0 => self.make_schedule(Base::Fifo, EdgeTest::default()),
            _ if self.only_tests => self.next_edge_test(0).unwrap_or_else(|| self.next_with_pauses()),
            // Workers that take turns overlap as on several cores. A pause would let one of them do all the work.
            2 if self.uses_rule(Rule::Newest) => self.with_short_slices(Base::Newest, EdgeTest::default()),
            made if made == RUNS_BEFORE_TESTS + 1
                && self.uses_rule(Rule::LongLag)
                && self.uses_rule(Rule::EdgeTests) =>
            {
                self.with_long_pauses()
            }
            made if made < RUNS_BEFORE_TESTS || made % 2 == 0 => self.next_with_pauses(),
            _ => self.next_edge_test(self.max_single_tests(singles)).unwrap_or_else(|| {
                let walk = self.random_schedule(self.switch);
                self.make_schedule(walk, EdgeTest::default())
            }),
        }
    }

    fn next_with_pauses(&mut self) -> PauseSchedule {
        self.ranked += 1;
        let is_newest = self.ranked % 2 == 1 && self.uses_rule(Rule::Newest);
        let test = self
            .uses_rule(Rule::RankedPauses)
            .then(|| self.frontier.ranked_pause_test());
        self.with_short_slices(
            if is_newest { Base::Newest } else { Base::Fifo },
            test.unwrap_or_default(),
        )
    }

    /// A schedule with random pauses at the first run's conflicts. No timeout expires in one: timing assumptions take many runs to check.
    fn pauses_without_timeouts(&mut self, base: Base, first: &RunSummary) -> PauseSchedule {
        let edges = first.processes.iter().flat_map(|(_, observed)| &observed.edges);
        let sources = BTreeSet::from_iter(edges.map(|edge| edge.source.location));
        PauseSchedule {
            skips_no_time: true,
            ..self.with_short_slices(base, EdgeTest::with_ranked_pauses(Vec::from_iter(sources)))
        }
    }

    /// A schedule whose pauses last long enough for a loop to reach the code that it runs only now and then.
    fn with_long_pauses(&mut self) -> PauseSchedule {
        let mut schedule = self.pausing_at(self.frontier.edge_locations().collect(), 0);
        schedule.reversals.patience.0 = schedule.reversals.patience.0.max(LONG_PAUSE_STEPS);
        schedule
    }

    /// A schedule with the shortest time slice that gives a run no more than [`MAX_RUN_SWITCHES`].
    fn with_short_slices(&mut self, base: Base, test: EdgeTest) -> PauseSchedule {
        PauseSchedule {
            quantum: u32::try_from((self.steps / MAX_RUN_SWITCHES).max(MIN_TIME_SLICE)).ok(),
            ..self.make_schedule(base, test)
        }
    }

    /// A schedule that pauses at all `sources`, which must be sorted. It follows the default schedule if `number` is 0, else a random one.
    pub fn pausing_at(&mut self, sources: Vec<u64>, number: u32) -> PauseSchedule {
        let base = if number == 0 {
            Base::Fifo
        } else {
            self.random_schedule(self.switch / 8)
        };
        let test = EdgeTest {
            sources,
            ..EdgeTest::default()
        };
        self.make_schedule(base, test)
    }

    fn make_schedule(&mut self, base: Base, test: EdgeTest) -> PauseSchedule {
        self.made += 1;
        PauseSchedule {
            reversals: Reversals {
                seed: self.rng.bits(),
                sources: test.sources.clone(),
                length: test.length,
                ..self.reversals.clone()
            },
            test,
            has_fork_edges: self.has_fork_edges,
            has_try_lock_edges: self.has_try_lock_edges,
            ..PauseSchedule::from_base(base)
        }
    }

    fn next_edge_test(&mut self, singles: u32) -> Option<PauseSchedule> {
        if !self.uses_rule(Rule::EdgeTests) {
            return None;
        }
        let is_open = self.frontier.pending_count() > 0;
        let is_turn_of_free = (!is_open || self.made % 4 == 3) && self.uses_rule(Rule::EdgesToFree);
        let test = (is_turn_of_free.then(|| self.frontier.next_free_edge_test()).flatten())
            .or_else(|| self.frontier.next_multi_edge_test())
            .or_else(|| self.next_single_test(singles))?;
        Some(self.make_schedule(Base::Fifo, test))
    }

    /// The next test of one conflict or one pair of locations, alternately. When no more are allowed, the remaining pairs share one test.
    fn next_single_test(&mut self, singles: u32) -> Option<EdgeTest> {
        if self.made >= singles {
            let packs = self.needs_joint_pair_test(singles);
            self.has_packed_pairs |= packs;
            return packs.then(|| self.frontier.pairs.test_of_new_pairs());
        }
        let (uses_pairs, frontier) = (self.uses_rule(Rule::Pairs), &mut self.frontier);
        let alone = (self.made % 4 == 1 || !uses_pairs)
            .then(|| frontier.next_single_test())
            .flatten();
        alone
            .or_else(|| frontier.next_pair_test().filter(|_| uses_pairs))
            .or_else(|| frontier.next_single_test())
    }

    /// A random schedule that switches threads with probability `switch`/1024, or less often in a long run.
    fn random_schedule(&mut self, switch: u32) -> Base {
        let most = (1024 * MAX_RUN_SWITCHES / self.steps).clamp(1, 1024) as u32;
        Base::Random {
            seed: self.rng.bits(),
            switch: switch.clamp(1, most),
        }
    }

    /// Records what the run of a schedule has shown. Returns the number of new edges (conflicting operations of two threads).
    pub fn record_run(&mut self, schedule: &PauseSchedule, run: &RunSummary, singles: u32) -> usize {
        let processes: Vec<(ProcessName, &Observed)> = run.processes.iter().map(|(name, seen)| (*name, seen)).collect();
        self.has_try_lock_edges |= run.tries_locks;
        if schedule.reversals.frames != self.reversals.frames {
            return 1;
        }
        let new = self.frontier.record_run(&schedule.test, &processes);
        self.forgotten = 0;
        // The edges that only a long lag has shown need one for their tests too.
        if new > 0 && schedule.reversals.patience.0 == LONG_PAUSE_STEPS {
            self.reversals.patience.0 = self.reversals.patience.0.max(LONG_PAUSE_STEPS);
        }
        // Edges are too many if they outnumber the runs that may test a single one. Four tested ones count as one, since their tests are lost too.
        let edges = self.frontier.untested_edges().count() + self.frontier.tested_edges().count() / 4;
        let coarser = STACK_DEPTHS.into_iter().find(|frames| *frames < self.reversals.frames);
        if let Some(frames) =
            coarser.filter(|_| edges > singles.clamp(MAX_BUDGETED_RUNS / 2, MAX_BUDGETED_RUNS) as usize)
        {
            self.reversals.frames = frames;
            self.forgotten = self.frontier.edge_locations().count() as u32;
            self.frontier = EdgeFrontier::default();
        }
        new
    }
}
