//! Runs with stale reads: the fewest that a finding needs, and the orderings that would forbid them.

use crate::outcome::shown::Shown;
use crate::run::{Run, RunError};
use crate::verdict::judge::Judge;
use crate::verdict::limits::{MAX_EXAMINED, MINIMISING_RUNS};
use deadheat_model::MemoryOrder::{self, SequentiallyConsistent};
use deadheat_model::weak::{AtomicAction, Choice, MemoryModel};
use deadheat_wire::plan::Plan;
use deadheat_wire::weak::{AtomicOperation, Choices, WeakRun};

/// An operation, and the ordering that it needs.
pub type Strengthened = (AtomicOperation, MemoryOrder);

/// The plan with exactly these stale reads.
pub fn listed(plan: &Plan, choices: &[Choice]) -> Plan {
    let mut plan = plan.clone();
    if let Some(weak) = &mut plan.extension.weak {
        weak.choices = Choices::Listed(choices.to_vec());
    }
    plan
}

/// The stale reads that a run made.
pub fn choices(run: &Run) -> &[Choice] {
    run.records.weak.as_ref().map_or(&[], |weak| &weak.choices)
}

impl Judge<'_> {
    /// A run of `plan` that `shows` something, with as few of these stale reads as are found to be enough. `None` if it does
    /// not show that with all of them.
    pub fn with_fewest(
        &self,
        plan: &Plan,
        all: &[Choice],
        shows: &dyn Fn(&Run) -> bool,
    ) -> Result<Option<(Plan, Run)>, RunError> {
        let mut best = self.executor.run(&listed(plan, all))?;
        if !shows(&best) {
            return Ok(None);
        }
        let (mut kept, mut runs) = (choices(&best).to_vec(), 0);
        let mut chunk = kept.len();
        while chunk > 0 {
            let mut end = kept.len();
            while end > 0 && runs < MINIMISING_RUNS && !self.executor.stopped() {
                let start = end.saturating_sub(chunk);
                let run = self
                    .executor
                    .run(&listed(plan, &[&kept[..start], &kept[end..]].concat()))?;
                runs += 1;
                if shows(&run) {
                    (kept, best) = (choices(&run).to_vec(), run);
                }
                end = start.min(kept.len());
            }
            chunk = if chunk == 1 {
                0
            } else {
                chunk.div_ceil(2).min(kept.len())
            };
        }
        Ok(Some((listed(plan, &kept), best)))
    }

    /// The smallest change of orderings that is found to forbid the stale reads of a run under a model: first acquire and release, then
    /// sequential consistency. Each candidate is executed. Only operations that `may_change` accepts are considered.
    pub fn strengthening(
        &self,
        (shown, model): (&Shown, MemoryModel),
        may_change: &mut dyn FnMut(&AtomicOperation) -> bool,
    ) -> Result<Vec<Strengthened>, RunError> {
        let Some(weak) = shown.run.records.weak.as_ref().filter(|w| {
            w.reads.iter().any(|read| {
                read.missed.is_some() || matches!(read.load.action, AtomicAction::Load | AtomicAction::Store)
            })
        }) else {
            return Ok(Vec::new());
        };
        let forbids = |changes: &[Strengthened]| -> Result<bool, RunError> {
            let mut plan = shown.plan.clone();
            if let Some(weak) = &mut plan.extension.weak {
                weak.model = model;
                weak.strengthened = changes.iter().map(|(of, order)| (of.key, *order)).collect();
            }
            let run = self.executor.run(&plan)?;
            Ok(run.records.weak.is_some_and(|other| other.choices != weak.choices))
        };
        let mut operations: Vec<&AtomicOperation> = Vec::new();
        let ends = weak
            .reads
            .iter()
            .flat_map(|read| read.missed.iter().chain([&read.load]));
        for operation in ends.chain(weak.operations.iter().rev()) {
            if operations.len() < MAX_EXAMINED
                && !matches!(operation.action, AtomicAction::Wait | AtomicAction::Signal)
                && operations.iter().all(|o| o.key != operation.key)
                && may_change(operation)
            {
                operations.push(operation);
            }
        }
        // Later ones are dropped first, and one fence is a smaller change than two operations.
        operations.sort_by_key(|operation| operation.action != AtomicAction::Fence);
        for is_sc in [false, true] {
            let wanted = |of: &AtomicOperation| match is_sc {
                true => SequentiallyConsistent,
                false => of.action.synchronising_order(),
            };
            let weaker = operations.iter().filter(|of| of.order < wanted(of));
            let mut changes: Vec<Strengthened> = weaker.map(|of| ((*of).clone(), wanted(of))).collect();
            if changes.is_empty() || !forbids(&changes)? {
                continue;
            }
            for index in (0..changes.len()).rev() {
                let dropped = changes.remove(index);
                if self.executor.stopped() || changes.is_empty() || !forbids(&changes)? {
                    changes.insert(index, dropped);
                }
            }
            if is_sc {
                add_other_half(&mut changes, weak, may_change);
            }
            return Ok(changes);
        }
        Ok(Vec::new())
    }
}

/// Two threads each store and then load what the other stored. One SC pair forbids the order of this run, but the language
/// allows the same outcome with the mirrored order, unless the other pair is SC too.
fn add_other_half(
    changes: &mut Vec<Strengthened>,
    weak: &WeakRun,
    may_change: &mut dyn FnMut(&AtomicOperation) -> bool,
) {
    let all = &weak.operations;
    for (changed, _) in changes.clone() {
        let Some(at) = all.iter().rposition(|operation| *operation == changed) else {
            continue;
        };
        let is_beside = |o: &&AtomicOperation| o.thread == changed.thread && ![0, changed.address].contains(&o.address);
        let partner = match changed.action {
            AtomicAction::Load => all[..at]
                .iter()
                .filter(is_beside)
                .rfind(|o| o.action != AtomicAction::Load),
            AtomicAction::Fence => None,
            _ => all[at..]
                .iter()
                .filter(is_beside)
                .find(|o| o.action == AtomicAction::Load),
        };
        let is_new = |o: &&AtomicOperation| changes.iter().all(|(known, _)| known.key != o.key);
        if let Some(partner) = partner
            .filter(is_new)
            .filter(|o| o.order < SequentiallyConsistent && may_change(o))
        {
            changes.push((partner.clone(), SequentiallyConsistent));
        }
    }
}
