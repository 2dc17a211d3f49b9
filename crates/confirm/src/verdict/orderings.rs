//! Finds the stronger memory orderings that remove a finding which needs stale reads.
//!
//! A change that forbids one execution often leaves a similar one. So the search is repeated under the change, and what it finds adds to
//! the change, until it finds nothing. Then each ordering is left out in turn, and stays out if the search still finds nothing.
//!
//! Any change disturbs a recorded run. So an unsuccessful search is evidence only if the same search reproduces the finding without a
//! change.

use crate::run::{Run, RunError};
use crate::verdict::judge::Judge;
use crate::verdict::limits::MAX_EXAMINED_ITEMS_PER_KIND;
use crate::verdict::proof::Proof;
use crate::verdict::weak::choices;
use deadheat_model::MemoryOrder::{self, SequentiallyConsistent};
use deadheat_model::weak::{AtomicAction, MemoryModel};
use deadheat_wire::plan::{Plan, Policy};
use deadheat_wire::weak::{AtomicOperation, Choices, WeakRun};
use std::collections::{BTreeSet, HashMap};
use std::num::NonZeroU64;

/// An atomic operation, and the stronger memory ordering that it needs.
type OrderingUpgrade = (AtomicOperation, MemoryOrder);

/// A callback that maps an atomic operation to a number for its source statement and the key of this inlined copy of the statement. It
/// returns `None` if the statement cannot be changed.
type SourceStatementResolver<'a> = &'a mut dyn FnMut(&AtomicOperation) -> Option<(NonZeroU64, u64)>;

/// The maximum number of counterexample runs that may each add stronger memory orderings to a proposed fix. A finding that needs more gets
/// no advice.
const MAX_STRENGTHENING_ROUNDS: usize = 12;
/// The number of runs with random stale reads that must show the finding in the unchanged program, for the search to be trusted.
const MIN_REPRODUCTIONS_WITHOUT_FIX: usize = 2;
/// The search with changed orderings makes this many times the runs of the search without, if the test is cheap enough for `MIN_RUNS_OF_CHEAP_TEST`
/// runs.
const FIX_VALIDATION_RUNS_FACTOR: u32 = 8;
const MIN_RUNS_OF_CHEAP_TEST: u32 = 64;
/// The probabilities of a stale read that the search uses, in units of 1/1024. `THREAD_SWITCH_CHANCES` has those of a thread switch.
const STALE_READ_CHANCES: [u32; 3] = [1024, 512, 900];
const THREAD_SWITCH_CHANCES: [u32; 4] = [30, 100, 300, 500];

/// The state of the search for memory orderings that remove one finding.
struct OrderingFixSearch<'a> {
    judge: Judge<'a>,
    model: MemoryModel,
    shows: &'a dyn Fn(&Run) -> bool,
    /// The plans that have shown the finding, with their stale reads listed explicitly.
    failing_plans: Vec<Plan>,
    /// Pairs of a statement's number and the key of one inlined copy of it. A change of the source affects all copies.
    copies: BTreeSet<(u64, u64)>,
    /// The number of further runs that look for the finding under each change of orderings.
    runs: u32,
}

impl Judge<'_> {
    /// The smallest set of stronger memory orderings found under which no run `shows` the finding. Empty if none was found.
    pub fn find_stronger_orderings(
        &self,
        (shown, shows): (&Proof, &dyn Fn(&Run) -> bool),
        (model, runs): (MemoryModel, u32),
        statement: SourceStatementResolver<'_>,
    ) -> Result<Vec<OrderingUpgrade>, RunError> {
        let (judge, known) = (*self, Vec::new());
        let mut search = OrderingFixSearch {
            judge,
            model,
            shows,
            failing_plans: known,
            copies: BTreeSet::new(),
            runs,
        };
        let mut changes = Vec::new();
        let mut next = Some((shown.plan.clone(), shown.run.clone()));
        while let Some((plan, run)) = next {
            let Some(weak) = run
                .records
                .weak
                .filter(|_| search.failing_plans.len() < MAX_STRENGTHENING_ROUNDS)
            else {
                return Ok(Vec::new());
            };
            let weak = search.rekey_by_source_statement(weak, statement);
            let Some(more) = search.orderings_that_forbid_run(&plan, &weak, &changes)? else {
                return Ok(Vec::new());
            };
            changes = more;
            search.failing_plans.push(plan);
            if search.failing_plans.len() == 1 && !search.can_reproduce_without_fix()? {
                return Ok(Vec::new());
            }
            next = search.find_minimal_counterexample(&changes)?;
        }
        for index in (0..changes.len()).rev() {
            let dropped = changes.remove(index);
            if changes.is_empty() || search.find_run_despite_fix(&changes)?.is_some() {
                changes.insert(index, dropped);
            }
        }
        Ok(if self.executor.stopped() { Vec::new() } else { changes })
    }
}

impl OrderingFixSearch<'_> {
    fn plan_with_stronger_orderings(&self, plan: &Plan, changes: &[OrderingUpgrade]) -> Plan {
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

    /// Replaces the key of each atomic operation in `weak` by the number of its source statement, so that inlined copies of a statement are
    /// treated as one.
    fn rekey_by_source_statement(&mut self, mut weak: WeakRun, statement: SourceStatementResolver<'_>) -> WeakRun {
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
            operation.key = copy.map_or(UNCHANGEABLE_STATEMENT_ID, |(number, _)| number);
        }
        weak
    }

    /// A plan with random stale reads, and with either the schedule of a known execution or a random one, depending on `number`.
    fn plan_with_random_stale_reads(&self, number: u32) -> Plan {
        let (index, seed) = (number as usize, self.judge.rules.seed.wrapping_add(number.into()));
        let mut plan = self.failing_plans[index / 2 % self.failing_plans.len()].clone();
        plan.policy = match number % 8 {
            0 | 4 => plan.policy,
            2 | 6 => Policy::Pos { seed },
            _ => Policy::Random {
                seed,
                switch: THREAD_SWITCH_CHANCES[index / 2 % THREAD_SWITCH_CHANCES.len()],
            },
        };
        if let Some(weak) = &mut plan.extension.weak {
            weak.choices = Choices::Random {
                seed,
                chance: STALE_READ_CHANCES[index % STALE_READ_CHANCES.len()],
            };
        }
        plan
    }

    /// Whether runs with random stale reads show the finding often enough in the unchanged program.
    fn can_reproduce_without_fix(&self) -> Result<bool, RunError> {
        let mut hits = 0;
        for number in (0..self.runs).take_while(|_| !self.judge.executor.stopped()) {
            let run = self
                .judge
                .executor
                .run(&self.plan_with_stronger_orderings(&self.plan_with_random_stale_reads(number), &[]))?;
            hits += usize::from((self.shows)(&run));
            if hits == MIN_REPRODUCTIONS_WITHOUT_FIX {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The number of runs that must miss the finding before a change of memory orderings is accepted as a fix. What a partial fix leaves of
    /// a bug is often rarer than the whole bug.
    fn runs_needed_to_accept_fix(&self) -> u32 {
        self.runs
            * if self.runs >= MIN_RUNS_OF_CHEAP_TEST {
                FIX_VALIDATION_RUNS_FACTOR
            } else {
                1
            }
    }

    /// Searches for a run that shows the finding in spite of these changed orderings.
    fn find_run_despite_fix(&self, changes: &[OrderingUpgrade]) -> Result<Option<(Plan, Run)>, RunError> {
        let plans = self
            .failing_plans
            .iter()
            .cloned()
            .chain((0..self.runs_needed_to_accept_fix()).map(|number| self.plan_with_random_stale_reads(number)));
        for plan in plans.take_while(|_| !self.judge.executor.stopped()) {
            let plan = self.plan_with_stronger_orderings(&plan, changes);
            let run = self.judge.executor.run(&plan)?;
            if (self.shows)(&run) {
                return Ok(Some((plan, run)));
            }
        }
        Ok(None)
    }

    /// Searches for a run that shows the finding in spite of these changes, and reduces its stale reads. The run has the stacks of its
    /// operations.
    fn find_minimal_counterexample(&self, changes: &[OrderingUpgrade]) -> Result<Option<(Plan, Run)>, RunError> {
        let Some((plan, run)) = self.find_run_despite_fix(changes)? else {
            return Ok(None);
        };
        let fewest = self.judge.minimise_stale_reads(&plan, choices(&run), self.shows)?;
        Ok(fewest.or(Some((plan, run))))
    }

    /// Returns the `earlier` changes plus the fewest further ones that forbid this execution. Acquire and release orderings are tried
    /// first, then sequential consistency.
    fn orderings_that_forbid_run(
        &self,
        plan: &Plan,
        weak: &WeakRun,
        earlier: &[OrderingUpgrade],
    ) -> Result<Option<Vec<OrderingUpgrade>>, RunError> {
        let joined = |more: &[OrderingUpgrade]| {
            let is_kept = |(known, _): &&OrderingUpgrade| more.iter().all(|(of, _)| of.key != known.key);
            // A run under a change reports the changed ordering, and the advice names that of the source.
            let as_written = |(of, order): &OrderingUpgrade| {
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
        let forbids = |more: &[OrderingUpgrade]| -> Result<bool, RunError> {
            let run = self
                .judge
                .executor
                .run(&self.plan_with_stronger_orderings(plan, &joined(more)))?;
            Ok(!(self.shows)(&run) && !self.judge.executor.stopped())
        };
        // The run may only have shown a further copy of a statement.
        if !earlier.is_empty() && forbids(&[])? {
            return Ok(Some(earlier.to_vec()));
        }
        let operations = strengthenable_operations(weak);
        for is_sc in [false, true] {
            let wanted = |of: &AtomicOperation| match is_sc {
                true => SequentiallyConsistent,
                false => of.action.strongest_non_seq_cst_order(),
            };
            let has = |of: &AtomicOperation| {
                earlier
                    .iter()
                    .any(|(known, order)| known.key == of.key && *order >= wanted(of))
            };
            let weaker = operations.iter().filter(|of| of.order < wanted(of) && !has(of));
            let mut more: Vec<OrderingUpgrade> = weaker.map(|of| ((*of).clone(), wanted(of))).collect();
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

/// The number that stands for every source statement whose memory ordering cannot be changed.
const UNCHANGEABLE_STATEMENT_ID: u64 = 0;

/// The operations whose orderings could forbid a run's stale reads. The caller drops later entries first, so fences come first: one fence
/// is a smaller change than two operations.
fn strengthenable_operations(weak: &WeakRun) -> Vec<&AtomicOperation> {
    let mut operations: Vec<&AtomicOperation> = Vec::new();
    let is_stale = |read: &deadheat_wire::weak::WeakMemoryEffect| {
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
        if operations.len() < MAX_EXAMINED_ITEMS_PER_KIND
            && !matches!(operation.action, AtomicAction::Wait | AtomicAction::Signal)
            && operations.iter().all(|known| known.key != operation.key)
            && operation.key != UNCHANGEABLE_STATEMENT_ID
        {
            operations.push(operation);
        }
    }
    operations.sort_by_key(|operation| operation.action != AtomicAction::Fence);
    operations
}
