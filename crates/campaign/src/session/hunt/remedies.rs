//! Tests the fix suggested for a finding (a lock or stronger memory orderings) by enforcing it in further runs.

use super::runner::HuntRunner;
use crate::findings::describe::Names;
use crate::program::context::Context;
use crate::program::site_index::SiteIndex;
use crate::prove::minimisation::Task;
use deadheat_confirm::minimise::Showing;
use deadheat_confirm::{Run, RunError};
use deadheat_model::weak::MemoryModel;
use deadheat_model::{MemoryOrder, ObjectId};
use deadheat_report::finding::Frame;
use deadheat_report::weak::Action;
use deadheat_wire::weak::AtomicOperation;
use std::collections::HashMap;
use std::num::NonZeroU64;

/// The minimum and maximum number of runs that test one suggested lock, and in `ORDERING_FIX_RUN_RANGE` one set of memory orderings.
const LOCK_FIX_RUN_RANGE: [u32; 2] = [2, 12];
const ORDERING_FIX_RUN_RANGE: [u32; 2] = [8, 160];
/// Part of the symbol name of the flag with which the compiler guards the initialisation of a local static variable.
const STATIC_GUARD_SYMBOL: &str = "guard variable";

/// Looks for a lock or stronger memory orderings that remove a finding, and attaches them to its proof. `runs` is the run budget.
pub(super) fn find_suggested_fix(
    runner: &HuntRunner<'_>,
    (sites, model): (&SiteIndex, MemoryModel),
    task: &mut Task<'_>,
    runs: u32,
) -> Result<(), RunError> {
    if task.proof.plan.extension.weak.is_some() {
        find_stronger_orderings(
            runner,
            sites,
            task,
            (model, runs.clamp(ORDERING_FIX_RUN_RANGE[0], ORDERING_FIX_RUN_RANGE[1])),
        )?;
    } else if let Showing::Meets(pair) | Showing::MeetsAndEnds(pair, _) | Showing::Unordered(pair) = &task.showing
        && runs / 4 >= LOCK_FIX_RUN_RANGE[0]
        && !runner.stage.stopped()
    {
        task.proof.lock_remedy =
            runner
                .judge()
                .find_locking_fix(pair, task.proof, LOCK_FIX_RUN_RANGE[1].min(runs / 4))?;
    }
    Ok(())
}

/// Finds the stronger memory orderings that remove a finding: in the user's code, or else in a dependency. Atomics of a standard library or
/// of the compiler are left out, because the user cannot change them.
fn find_stronger_orderings(
    runner: &HuntRunner<'_>,
    sites: &SiteIndex,
    task: &mut Task<'_>,
    search: (MemoryModel, u32),
) -> Result<(), RunError> {
    let (context, mut names) = (Context::of(&task.proof.run.records, 0), Names::new(sites));
    let (mut described, shows) = (names.of(&context), |run: &Run| task.showing.by(run));
    for is_in_reach in [Frame::of_user, |frame: &Frame| !frame.of_system()] {
        let mut numbers = HashMap::new();
        let mut statement = |operation: &AtomicOperation| {
            let name = described.named(ObjectId {
                address: operation.address,
                generation: 0,
            });
            let is_guard = name
                .variable_name()
                .is_some_and(|name| name.contains(STATIC_GUARD_SYMBOL));
            let mut keys = AtomicOperation::stack_prefix_hashes(&operation.stack).zip(1..);
            let (key, frame) = keys.find_map(|(key, frames)| {
                let stack = described.stack(&operation.stack[..frames], true);
                Some((key, deadheat_report::weak::frame_specifying_ordering(&stack)?.clone()))
            })?;
            let next = NonZeroU64::MIN.saturating_add(numbers.len() as u64);
            let number = *numbers
                .entry((frame.place(), Action::from(operation.action) as u8))
                .or_insert(next);
            (is_in_reach(&frame) && !is_guard).then_some((number, key))
        };
        let changes = runner
            .judge()
            .find_stronger_orderings((task.proof, &shows), search, &mut statement)?;
        // A race lacks one release and one acquire. Further ones order it only through unrelated atomics that this test uses.
        let is_race = matches!(
            task.showing,
            Showing::Meets(_) | Showing::MeetsAndEnds(..) | Showing::Unordered(_)
        );
        let synchronising = changes
            .iter()
            .filter(|(_, order)| *order != MemoryOrder::SequentiallyConsistent);
        if !changes.is_empty() && (!is_race || synchronising.count() <= 2) {
            task.proof.run.records.strengthening = changes;
            break;
        }
    }
    Ok(())
}
