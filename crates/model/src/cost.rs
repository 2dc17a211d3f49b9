//! The cost of a run: a fixed linear function of what it counted.
//!
//! The weights approximate nanoseconds of CPU time on a current x86-64 machine. They need not be accurate. A weight that
//! is too low makes a hunt take longer, one that is too high gives it fewer optional runs, and neither changes between machines.

use crate::work::{RareWork, Work};
use serde::{Deserialize, Serialize};

/// A cost, in units of about a microsecond.
pub type Cost = u64;

/// What any run of a Python test costs: pytest sets it up, and the interpreter's heap is restored.
const PYTHON_RUN_BASE_COST: Cost = 5_000;

/// The counts of what all processes of a run did, from which the run's cost is computed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunCostCounters {
    /// The number of threads, main threads included.
    pub threads: u64,
    /// The number of processes, if the run cannot reuse a process by restoring its memory: it has several, or one queries the kernel for
    /// its threads.
    pub processes: u64,
    /// The run has left connections behind that the next run could notice, so the program must be started again.
    pub needs_restart: bool,
    /// The program is a Python interpreter, most of whose work is not counted.
    pub is_interpreted: bool,
    /// The number of scheduling points.
    pub steps: u64,
    /// The number of thread switches.
    pub switches: u64,
    /// The number of loop iterations.
    pub back_edges: u64,
    /// The number of instrumented statements in the program. A larger program takes longer to start.
    pub sites: u64,
    /// The peak number of atomic variables that had their own state in the detector. Each one costs memory and cache misses.
    pub atomics: u64,
    /// The counts of expensive events that few runs have.
    pub rare: RareWork,
    /// The counts of all other work, such as allocations, access checks and I/O calls.
    pub work: Work,
    /// The part of the run's work that came before the first thread was created, if it is large.
    pub start_up: StartUp,
}

/// What the single-threaded start-up of a run has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartUp {
    /// The number of scheduling points before the first thread was created.
    pub steps: u64,
    /// What the start-up adds to the cost of a run without race detection (index 0), and with it (index 1).
    pub costs: [Cost; 2],
}

impl StartUp {
    /// The minimum cost of a start-up after which later runs are forked. A cheaper start-up is repeated in each run.
    const MIN_COST_FOR_FORKING: Cost = 2_000;

    /// The steps and cost of a run's single-threaded start-up, from the run's counts when it creates its first thread. `None` unless later
    /// runs can be forked at that point, which needs a costly start-up and a program that is not interpreted.
    pub fn if_worth_forking(counts: &RunCostCounters) -> Option<StartUp> {
        // Each fork pays again for the memory that the start-up has allocated.
        let work = Work {
            allocated_bytes: counts.work.allocated_bytes,
            ..Work::default()
        };
        let empty = RunCostCounters {
            threads: counts.threads,
            work,
            ..RunCostCounters::default()
        };
        let costs = [false, true].map(|detects| counts.run_cost(detects).saturating_sub(empty.run_cost(detects)));
        (costs[1] >= StartUp::MIN_COST_FOR_FORKING && !counts.is_interpreted).then_some(StartUp {
            steps: counts.steps,
            costs,
        })
    }
}

impl RunCostCounters {
    /// The number of scheduling points after the single-threaded start-up.
    pub fn steps_after_start_up(&self) -> u64 {
        self.steps.saturating_sub(self.start_up.steps)
    }

    /// These counts without the discount for the start-up. They apply to the first run of a test, which executes the start-up itself.
    pub fn without_start_up_discount(self) -> RunCostCounters {
        RunCostCounters {
            start_up: StartUp::default(),
            ..self
        }
    }

    /// The cost of a run with these counts and with race detection.
    pub fn cost_with_detector(&self) -> Cost {
        self.run_cost(true)
    }

    /// The cost of a run with these counts and without race detection.
    pub fn cost_no_detector(&self) -> Cost {
        self.run_cost(false)
    }

    /// The counts to charge for a run that passed `repeated_steps` of its scheduling points on a fast path, at about an eighth of the time.
    pub fn with_fast_path_discount(self, repeated_steps: u64) -> RunCostCounters {
        let steps = self.steps - repeated_steps.min(self.steps) / 8 * 7;
        RunCostCounters { steps, ..self }
    }

    /// The cost of a run with these counts, with race detection if `detects`. An eighth of the start-up is charged, since most runs are
    /// forked after it, but not every start-up allows that.
    pub fn run_cost(&self, detects: bool) -> Cost {
        let (work, column) = (&self.work, usize::from(detects));
        // Each count with its weight in a plain run and in a detection run.
        let terms: [(u64, [u64; 2]); 24] = [
            (1, [150_000, 200_000]),
            (self.processes, [1_500_000 + 25 * self.sites; 2]),
            (self.needs_restart.into(), [6_000_000 + 200 * self.sites; 2]),
            (self.rare.connections, [50_000; 2]),
            (self.threads, [30_000, 40_000]),
            // The stacks and the state of many threads do not stay in the processor's caches.
            (self.threads.saturating_sub(8), [60_000, 140_000]),
            (self.steps, [60, 200]),
            (self.switches, [500, 1_000]),
            (self.back_edges, [8, 16]),
            (self.sites / 2, [1, 1]),
            (self.atomics, [1_500, 1_500]),
            (work.allocations, [180, 220]),
            (work.allocated_bytes / 16, [3, 10]),
            (work.slow_checks, [3, 45]),
            (work.watched_accesses, [200, 200]),
            (work.range_bytes / 16, [1, 3]),
            // This estimates the checks of short ranges. Unoptimised code has many, and they stand for its other instructions.
            (work.slow_checks.min(work.range_bytes / 16), [0, 100]),
            (work.transfers, [2_000, 2_000]),
            (work.read_bytes, [8, 8]),
            // A prebuilt library, such as one that compresses, does uncounted work on what is read.
            (work.read_bytes * self.rare.libraries.min(1), [24, 24]),
            (self.rare.traps, [40_000, 40_000]),
            (self.rare.hooks, [150, 250]),
            (self.rare.libraries * (1 + 3 * self.processes), [80_000; 2]),
            (self.rare.opened_libraries, [1_500_000; 2]),
        ];
        let products = terms.map(|(count, weights)| count.saturating_mul(weights[column]));
        let counted = products.into_iter().fold(0, u64::saturating_add) / 1000;
        let counted = counted - self.start_up.costs[column].min(counted) / 8 * 7;
        match self.is_interpreted {
            true => PYTHON_RUN_BASE_COST + counted * 5 / 2,
            false => counted,
        }
    }
}
