//! Finds the stronger memory orderings that remove a finding which needs stale reads.
//!
//! A change that forbids one execution often leaves a similar one. So the search is repeated under the change, and what it finds adds to
//! the change, until it finds nothing. Then each ordering is left out in turn, and stays out if the search still finds nothing.
//!
//! Any change disturbs a recorded run. So an unsuccessful search is evidence only if the same search reproduces the finding without a
//! change.

use crate::run::{Run, RunError};
use crate::verdict::judge::Judge;
use crate::verdict::limits::MAX_EXAMINED;
use crate::verdict::proof::Proof;
use crate::verdict::weak::choices;
use deadheat_model::MemoryOrder::{self, SequentiallyConsistent};
use deadheat_model::weak::{AtomicAction, MemoryModel};
use deadheat_wire::plan::{Plan, Policy};
use deadheat_wire::weak::{AtomicOperation, Choices, WeakRun};
use std::collections::{BTreeSet, HashMap};
use std::num::NonZeroU64;

/// An atomic operation, and the stronger memory ordering that it needs.
type Strengthened = (AtomicOperation, MemoryOrder);

/// Maps an atomic operation to a number for its source statement and the key of this copy of the statement. Returns `None` if the statement
/// cannot be changed.
type Statement<'a> = &'a mut dyn FnMut(&AtomicOperation) -> Option<(NonZeroU64, u64)>;

/// The maximum number of executions that add orderings to a proposed change. A finding that needs more gets no advice.
const MAX_ROUNDS: usize = 12;
/// The number of runs with random stale reads that must show the finding in the unchanged program, for the search to be trusted.
const MIN_CONTROL_HITS: usize = 2;
/// The search with changed orderings makes this many times the runs of the search without, if the test is cheap enough for `CHEAP_RUNS`
/// runs.
const ACCEPTING_FACTOR: u32 = 8;
const CHEAP_RUNS: u32 = 64;
/// The probabilities of a stale read that the search uses, in units of 1/1024. `SWITCHES` has those of a thread switch.
const CHANCES: [u32; 3] = [1024, 512, 900];
const SWITCHES: [u32; 4] = [30, 100, 300, 500];

/// The state of the search for memory orderings that remove one finding.
struct Search<'a> {
    judge: Judge<'a>,
    model: MemoryModel,
    shows: &'a dyn Fn(&Run) -> bool,
    /// The plans that have shown the finding, with their stale reads listed explicitly.
    known: Vec<Plan>,
    /// Pairs of a statement's number and the key of one inlined copy of it. A change of the source affects all copies.
    copies: BTreeSet<(u64, u64)>,
    /// The number of further runs that look for the finding under each change of orderings.
    runs: u32,
}

impl Judge<'_> {
    /// The smallest set of stronger memory orderings found under which no run `shows` the finding. Empty if none was found.
    pub fn strengthening(
        &self,
        (shown, shows): (&Proof, &dyn Fn(&Run) -> bool),
        (model, runs): (MemoryModel, u32),
        statement: Statement<'_>,
    ) -> Result<Vec<Strengthened>, RunError> {
        let (judge, known) = (*self, Vec::new());
        let mut search = Search {
            judge,
            model,
            shows,
            known,
            copies: BTreeSet::new(),
            runs,
        };
        let mut changes = Vec::new();
        let mut next = Some((shown.plan.clone(), shown.run.clone()));
        while let Some((plan, run)) = next {
            let Some(weak) = run.records.weak.filter(|_| search.known.len() < MAX_ROUNDS) else {
                return Ok(Vec::new());
            };
            let weak = search.by_statements(weak, statement);
            let Some(more) = search.forbidding(&plan, &weak, &changes)? else {
                return Ok(Vec::new());
            };
            changes = more;
            search.known.push(plan);
            if search.known.len() == 1 && !search.can_find()? {
                return Ok(Vec::new());
            }
            next = search.counterexample(&changes)?;
        }
        for index in (0..changes.len()).rev() {
            let dropped = changes.remove(index);
            if changes.is_empty() || search.finds(&changes)?.is_some() {
                changes.insert(index, dropped);
            }
        }
        Ok(if self.executor.stopped() { Vec::new() } else { changes })
    }
}

impl Search<'_> {
    fn under(&self, plan: &Plan, changes: &[Strengthened]) -> Plan {
        let mut plan = plan.clone();
        if let Some(weak) = &mut plan.extension.weak {
            weak.model = self.model;
            let order = |statement: u64| {
                changes
                    .iter()
                    .find(|(of, _)| of.key == statement)
                    .map(|(_, order)| *order)
            };
            let copies = self
                .copies
                .iter()
                .filter_map(|(statement, key)| Some((*key, order(*statement)?)));
            weak.strengthened = copies.collect();
        }
        plan
    }

    /// Replaces the key of each operation by the number of its statement.
    fn by_statements(&mut self, mut weak: WeakRun, statement: Statement<'_>) -> WeakRun {
        let mut known = HashMap::new();
        let ends = weak
            .reads
            .iter_mut()
            .flat_map(|read| read.missed.iter_mut().chain([&mut read.load]));
        for operation in ends.chain(&mut weak.operations) {
            let copy = known
                .entry(operation.key)
                .or_insert_with(|| statement(operation))
                .map(|(number, key)| (number.get(), key));
            self.copies.extend(copy);
            operation.key = copy.map_or(FIXED, |(number, _)| number);
        }
        weak
    }

    /// A plan with random stale reads, and with either the schedule of a known execution or a random one, depending on `number`.
    fn varied(&self, number: u32) -> Plan {
        let (index, seed) = (number as usize, self.judge.rules.seed.wrapping_add(number.into()));
        let mut plan = self.known[index / 2 % self.known.len()].clone();
        plan.policy = match number % 8 {
            0 | 4 => plan.policy,
            2 | 6 => Policy::Pos { seed },
            _ => Policy::Random {
                seed,
                switch: SWITCHES[index / 2 % SWITCHES.len()],
            },
        };
        if let Some(weak) = &mut plan.extension.weak {
            weak.choices = Choices::Random {
                seed,
                chance: CHANCES[index % CHANCES.len()],
            };
        }
        plan
    }

    /// Whether runs with random stale reads show the finding often enough in the unchanged program.
    fn can_find(&self) -> Result<bool, RunError> {
        let mut hits = 0;
        for number in (0..self.runs).take_while(|_| !self.judge.executor.stopped()) {
            let run = self.judge.executor.run(&self.under(&self.varied(number), &[]))?;
            hits += usize::from((self.shows)(&run));
            if hits == MIN_CONTROL_HITS {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The number of runs that must miss the finding before a change is accepted. What a partial fix leaves of a bug is often rarer than
    /// the whole bug.
    fn accepting_runs(&self) -> u32 {
        self.runs * if self.runs >= CHEAP_RUNS { ACCEPTING_FACTOR } else { 1 }
    }

    /// Searches for a run that shows the finding in spite of these changed orderings.
    fn finds(&self, changes: &[Strengthened]) -> Result<Option<(Plan, Run)>, RunError> {
        let plans = self
            .known
            .iter()
            .cloned()
            .chain((0..self.accepting_runs()).map(|number| self.varied(number)));
        for plan in plans.take_while(|_| !self.judge.executor.stopped()) {
            let plan = self.under(&plan, changes);
            let run = self.judge.executor.run(&plan)?;
            if (self.shows)(&run) {
                return Ok(Some((plan, run)));
            }
        }
        Ok(None)
    }

    /// Searches for a run that shows the finding in spite of these changes, and reduces its stale reads. The run has the stacks of its
    /// operations.
    fn counterexample(&self, changes: &[Strengthened]) -> Result<Option<(Plan, Run)>, RunError> {
        let Some((plan, run)) = self.finds(changes)? else {
            return Ok(None);
        };
        let fewest = self.judge.with_fewest(&plan, choices(&run), self.shows)?;
        Ok(fewest.or(Some((plan, run))))
    }

    /// Returns the `earlier` changes plus the fewest further ones that forbid this execution. Acquire and release orderings are tried
    /// first, then sequential consistency.
    fn forbidding(
        &self,
        plan: &Plan,
        weak: &WeakRun,
        earlier: &[Strengthened],
    ) -> Result<Option<Vec<Strengthened>>, RunError> {
        let joined = |more: &[Strengthened]| {
            let is_kept = |(known, _): &&Strengthened| more.iter().all(|(of, _)| of.key != known.key);
            // A run under a change reports the changed ordering, and the advice names that of the source.
            let as_written = |(of, order): &Strengthened| {
                let known = earlier.iter().find(|(known, _)| known.key == of.key);
                (known.map_or(of, |(known, _)| known).clone(), *order)
            };
            Vec::from_iter(
                earlier
                    .iter()
                    .filter(is_kept)
                    .cloned()
                    .chain(more.iter().map(as_written)),
            )
        };
        let forbids = |more: &[Strengthened]| -> Result<bool, RunError> {
            let run = self.judge.executor.run(&self.under(plan, &joined(more)))?;
            Ok(!(self.shows)(&run) && !self.judge.executor.stopped())
        };
        // The run may only have shown a further copy of a statement.
        if !earlier.is_empty() && forbids(&[])? {
            return Ok(Some(earlier.to_vec()));
        }
        let operations = changeable(weak);
        for is_sc in [false, true] {
            let wanted = |of: &AtomicOperation| match is_sc {
                true => SequentiallyConsistent,
                false => of.action.synchronising_order(),
            };
            let has = |of: &AtomicOperation| {
                earlier
                    .iter()
                    .any(|(known, order)| known.key == of.key && *order >= wanted(of))
            };
            let weaker = operations.iter().filter(|of| of.order < wanted(of) && !has(of));
            let mut more: Vec<Strengthened> = weaker.map(|of| ((*of).clone(), wanted(of))).collect();
            if more.is_empty() || !forbids(&more)? {
                continue;
            }
            for index in (0..more.len()).rev() {
                let dropped = more.remove(index);
                if more.is_empty() || !forbids(&more)? {
                    more.insert(index, dropped);
                }
            }
            return Ok(Some(joined(&more)));
        }
        Ok(None)
    }
}

/// The statement number that is given to all statements that cannot be changed.
const FIXED: u64 = 0;

/// The operations whose orderings could forbid a run's stale reads. The caller drops later entries first, so fences come first: one fence
/// is a smaller change than two operations.
fn changeable(weak: &WeakRun) -> Vec<&AtomicOperation> {
    let mut operations: Vec<&AtomicOperation> = Vec::new();
    let is_stale = |read: &deadheat_wire::weak::StaleRead| {
        read.missed.is_some() || matches!(read.load.action, AtomicAction::Load | AtomicAction::Store)
    };
    let ends = weak
        .reads
        .iter()
        .flat_map(|read| read.missed.iter().chain([&read.load]));
    for operation in ends
        .chain(weak.operations.iter().rev())
        .filter(|_| weak.reads.iter().any(is_stale))
    {
        if operations.len() < MAX_EXAMINED
            && !matches!(operation.action, AtomicAction::Wait | AtomicAction::Signal)
            && operations.iter().all(|known| known.key != operation.key)
            && operation.key != FIXED
        {
            operations.push(operation);
        }
    }
    operations.sort_by_key(|operation| operation.action != AtomicAction::Fence);
    operations
}
