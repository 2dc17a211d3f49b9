//! Exploration: inputs by symbolic execution, detection on each, and the hunt with those that bring something.
//!
//! Each input runs twice or more: once in the symbolic flavour, for its path, and in the program itself, for
//! detection under the same `fifo` schedule. Which input comes next is decided by `deadheat-explore`; this
//! module runs, keeps and tells. An input on whose run nothing new is suspected, that reaches no static warning and that ends
//! like others is not hunted with.
//!
//! Ends when no branch is left to turn within the bounds, when what is left only repeats, or by budget, runs or
//! interrupt. With `runs` set
//! there is no clock in it.

mod aiming;
mod bad_ends;
mod combinations;
mod editing;
mod fixed;
mod growth;
mod hunting;
mod input_files;
pub mod kept;
mod mutating;
mod queue;
mod running;
mod slow_inputs;
mod steering;
mod telling;
mod texts;
mod threaded_edges;

pub use fixed::Fixed;

use crate::budget::Budget;
use crate::concolic::coverage::{self, Coverage};
use crate::options::{HuntError, Options};
use crate::program::site_index::SiteIndex;
use crate::progress::Progress;
use crate::store::{Store, StoreError};
use aiming::Aims;
use deadheat_confirm::log::Example;
use deadheat_confirm::{Isolation, Oracle, Program, Stage, StageOptions};
pub use deadheat_explore::{Bounds, Order, Prune};
use deadheat_explore::{Next, Own, Path, Prover, Search, Side, sat_solver::SatSolver};
use deadheat_report::Notice;
use deadheat_report::notice::InputsNotice;
use editing::Editing;
use queue::Queue;
use input_files::InputFiles;
use mutating::Mutating;
use slow_inputs::SlowInputs;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use steering::Steering;
use threaded_edges::ThreadedEdges;

/// What an exploration may do.
#[derive(Clone, Debug)]
pub struct Exploration {
    /// The program's symbolic flavour.
    pub flavour: PathBuf,
    /// How branches are chosen.
    pub order: Order,
    /// Wishes per branch side and path.
    pub bounds: Bounds,
    /// Which paths' turns are cancelled. [`Prune::RaceSafe`] needs a flavour that tells of accesses.
    pub prune: Prune,
    /// Most inputs; no limit if none.
    pub inputs: Option<u64>,
    /// Conflicts of the solver per query.
    pub conflicts: u64,
    /// Bytes by which texts and files may grow at first.
    pub room: u32,
    /// Do not go on from an earlier exploration.
    pub anew: bool,
    /// Change inputs by chance, too.
    pub mutate: bool,
    /// What is no input.
    pub fixed: Fixed,
}

impl Exploration {
    /// The usual bounds.
    pub fn new(flavour: PathBuf) -> Exploration {
        Exploration {
            flavour,
            order: Order::default(),
            bounds: Bounds::default(),
            prune: Prune::default(),
            inputs: None,
            conflicts: 20_000,
            room: 12,
            anew: false,
            mutate: true,
            fixed: Fixed::default(),
        }
    }
}

/// Exploring ends after this many eighths of the budget.
const SHARE: u32 = 7;
/// A run of the flavour may take this long.
const LIMIT: Duration = Duration::from_secs(10);
/// The usual bound of a hang is many seconds of looping; so many times less to suspect one.
const SUSPECTED_HANG: u64 = 40;
/// Arguments that may be added.
const MORE_ARGUMENTS: u32 = 4;

/// One input and what its runs brought.
struct Explored {
    program: Program,
    /// Its path, as far as further inputs need it.
    path: Path,
}

/// The concolic search, as a source of inputs for a session.
pub struct Explorer<'a> {
    given: Program,
    options: &'a Options,
    how: &'a Exploration,
    /// The exploration's part of the session's budget.
    budget: Budget,
    /// The first half of the session's budget. After it, inputs are hunted as they appear.
    first_half: Budget,
    /// When the exploration was last stored.
    saved: Instant,
    symbolic: Stage,
    plain: Stage,
    /// How runs are kept apart that may use a network.
    apart: Isolation,
    /// Whether the program waits for others to connect.
    listens: bool,
    search: Search,
    inputs: Vec<Explored>,
    /// Pairs of statements that some input made suspicious.
    suspected: BTreeSet<String>,
    /// Inputs that took a branch side that none before had taken: they are stored.
    kept: Vec<usize>,
    /// Inputs with new suspicions, and those that reach warnings.
    hunted: Vec<usize>,
    aims: Aims,
    queue: Queue,
    /// Inputs in whose run no waiting thread was woken.
    wakeless: BTreeSet<usize>,
    /// Bad ends, each kind once, with its input.
    bad: Vec<(usize, Example, Arc<SiteIndex>)>,
    /// Sides of the program's branches.
    coverage: Coverage,
    /// Bytes by which texts and files may grow now.
    room: u32,
    mutating: Mutating,
    editing: Editing,
    steering: Steering,
    threaded_edges: ThreadedEdges,
    slow: SlowInputs,
    /// Calls that handed input to code without bitcode, by the callee's symbol.
    foreign: BTreeMap<String, u64>,
    /// Inputs since the last one that took a new side.
    stale: u32,
    most_arguments: u32,
    files: InputFiles,
    /// Of the program as the first run loaded it.
    sites: Arc<SiteIndex>,
    failures: u64,
    /// Inputs of the exploration that this one goes on from.
    before: u64,
    /// Inputs whose runs were cut by the end of the exploration.
    given_up: Vec<Next>,
    /// Inputs to whose detection it did not come.
    undetected: Vec<usize>,
    runs: u64,
    progress: Progress,
    notices: Vec<Notice>,
}

/// Starts or resumes the exploration of a program's inputs, from the given one.
pub fn explore<'a>(
    program: Program,
    options: &'a Options,
    how: &'a Exploration,
    budget: &Budget,
) -> Result<Explorer<'a>, HuntError> {
    program.check()?;
    let stage_options = StageOptions {
        oracle: Oracle::default(),
        ..options.stage(LIMIT)
    };
    let plain = Stage::new(program.clone(), stage_options)?;
    plain.set_deadline(budget.deadline());
    let flavour = Program {
        file: how.flavour.clone(),
        ..program.clone()
    };
    let symbolic = plain.with(flavour)?;
    let prover = Prover::new(Box::<SatSolver>::default(), how.conflicts);
    let coverage = coverage::of(&how.flavour);
    let own = Own::Sites(coverage.branches.iter().map(|b| b.site).collect());
    let words = texts::words(&how.flavour);
    let mut explorer = Explorer {
        options,
        how,
        given: program.clone(),
        budget: budget.first_part(SHARE, 8),
        first_half: budget.first_part(1, 2),
        saved: Instant::now(),
        notices: plain.isolation.limits().into_iter().map(Notice::Text).collect(),
        symbolic,
        apart: plain.isolation.clone(),
        listens: program.listens(),
        plain,
        search: Search::new(prover, how.order, how.bounds, own).pruning(how.prune),
        inputs: Vec::new(),
        suspected: BTreeSet::new(),
        kept: Vec::new(),
        hunted: Vec::new(),
        aims: Aims::new(&options.warnings, &how.flavour, &coverage),
        queue: Queue::default(),
        wakeless: BTreeSet::new(),
        bad: Vec::new(),
        editing: Editing::new(&words, &coverage),
        steering: Steering::default(),
        threaded_edges: ThreadedEdges::new(&coverage),
        slow: SlowInputs::default(),
        foreign: BTreeMap::new(),
        coverage,
        room: how.room,
        mutating: Mutating::new(words.concat(), options.seed),
        stale: 0,
        most_arguments: program.args.len() as u32 + 1 + MORE_ARGUMENTS,
        files: InputFiles::default(),
        sites: Arc::default(),
        failures: 0,
        before: 0,
        given_up: Vec::new(),
        undetected: Vec::new(),
        runs: 0,
        progress: Progress::new(options.quiet),
    };
    if !how.fixed.has_files() {
        explorer.files = InputFiles::of(&program, options.setup.is_some(), &explorer.plain.isolation);
    }
    let kept = explorer.at_store(&program, |explorer, store| {
        explorer
            .notices
            .extend(store.warnings.iter().cloned().map(Notice::Text));
        // What the runs of an earlier one have reached is not kept.
        if how.anew || !options.warnings.is_empty() {
            Ok(None)
        } else {
            explorer.kept(store, &program)
        }
    })?;
    match kept {
        Some(kept) => {
            explorer.resume(kept, &program)?;
            if explorer.may_postpone() && explorer.search.waiting() + explorer.editing.combinations.due.len() > 0 {
                let traced = explorer.runner().trace(&program);
                explorer.runs += 1;
                explorer.set_short_limit(&traced);
            }
        }
        None => explorer.run_first(program.clone())?,
    }
    // The first run was stopped, so there is not even the given input.
    if explorer.inputs.is_empty() {
        return Err(if budget.is_interrupted() {
            HuntError::Interrupted
        } else {
            HuntError::Spent
        });
    }
    Ok(explorer)
}

impl Explorer<'_> {
    /// The branch coverage of all inputs so far.
    pub fn coverage(&self) -> Coverage {
        let mut coverage = self.coverage.clone();
        for branch in &mut coverage.branches {
            for (side, infeasible) in branch.infeasible.iter_mut().enumerate() {
                *infeasible = self.search.is_infeasible(Side {
                    site: branch.site,
                    taken: side == 1,
                });
            }
        }
        coverage
    }

    fn stop(&self) -> bool {
        let made = self.search.tally.runs - self.before;
        let enough = self.how.inputs.is_some_and(|most| made >= most);
        enough || self.late()()
    }

    /// Asks whether the time of the exploration is over, or the user wants to stop.
    fn late(&self) -> impl Fn() -> bool + Sync + use<> {
        let budget = self.budget.clone();
        move || budget.is_over()
    }

    /// Does something with the store, which is open that long only: hunts open it themselves.
    fn at_store<T>(
        &mut self,
        given: &Program,
        work: impl FnOnce(&mut Self, &Store) -> Result<T, StoreError>,
    ) -> Result<T, HuntError> {
        let store = Store::open(&self.options.store_directory(given))?;
        Ok(work(self, &store)?)
    }

    /// Stores the inputs that cover something; the given one last, since the latest is what `report` is about.
    fn keep(&mut self, store: &Store, given: &Program) -> Result<(), HuntError> {
        let mut inputs = Vec::new();
        for number in std::mem::take(&mut self.kept) {
            inputs.push(self.options.input(&self.inputs[number].program)?);
        }
        inputs.push(self.options.input(given)?);
        store.together(|| inputs.iter().try_for_each(|input| store.save_input(input)))?;
        if inputs.len() > 1 {
            let ids = inputs[..inputs.len() - 1].iter().map(|input| input.id());
            self.notices.push(InputsNotice::Stored(ids.collect()).into());
        }
        Ok(())
    }
}
