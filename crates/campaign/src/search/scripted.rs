//! Makes the runs of the exhaustive search, each of which follows a script of scheduling decisions.

use super::roles::role;
use crate::findings::describe::Names;
use crate::predict::detection::{Detection, Examined, Passes};
use crate::program::context::Context;
use crate::program::site_index::SiteIndex;
use deadheat_confirm::weak::{choices, listed};
use deadheat_confirm::{Executor, Run, RunError};
use deadheat_dpor::{Expansion, Job};
use deadheat_model::execution::{NewKey, Role};
use deadheat_model::search::Reversals;
use deadheat_model::weak::MemoryModel;
use deadheat_report::frame::Frame;
use deadheat_wire::plan::{Base, Plan, Policy, Search};
use deadheat_wire::weak::{Choices, Weak};
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// The base plan for all runs of the exhaustive search. For `tso` the runs use the C11 model and the search itself enforces `tso`, because
/// the runtime's store buffers allow only some orders of each execution.
pub fn plan(mut plan: Plan, model: MemoryModel) -> Plan {
    // That layer records the time slices.
    let search = Search {
        base: Base::Fifo,
        prefixes: Vec::new(),
        reversals: Reversals::default(),
    };
    (plan.policy, plan.record_schedule) = (Policy::Search(search.into()), true);
    let model = if model == MemoryModel::Sc {
        MemoryModel::Sc
    } else {
        MemoryModel::C11
    };
    plan.extension.third.schedules_calls = true;
    plan.extension.weak = Some(Weak {
        model,
        choices: Choices::Scripted,
        strengthened: Vec::new(),
    });
    plan
}

/// Runs one job of the exhaustive search with race detection. The returned `Detection` has a plan that repeats the run without a script.
pub fn run(
    executor: Executor<'_>,
    usual: &Plan,
    job: &Job,
    examined: &Examined,
) -> Result<(Detection, Expansion), RunError> {
    let mut plan = usual.clone();
    plan.extension.second.script = Some(job.script());
    let mut detection = Detection::first_run(executor, plan, true)?;
    let log = detection.first.records.log.as_ref();
    let expansion = log.map(|log| job.expand(log)).unwrap_or_default();
    executor.charge(expansion.cost);
    detection.plan = listed(
        &detection.plan_in(detection.plan.mode.clone()),
        choices(&detection.first),
    );
    detection.plan.extension.second.script = None;
    detection.plan.extension.third.aim_order = Default::default();
    detection
        .plan
        .extension
        .weak
        .take_if(|_| choices(&detection.first).is_empty());
    if !detection.first.records.ended_early {
        detection = detection.finish(executor, Passes::ReadsFrom, examined)?;
    }
    Ok((detection, expansion))
}

/// Calls `describe` for each operation key that the run's script did not know. `describe` can request the operation's stack frames.
fn new_keys<T>(
    run: &Run,
    sites: &SiteIndex,
    mut describe: impl FnMut(&NewKey, &mut dyn FnMut() -> Vec<Frame>) -> T,
) -> Vec<(u32, T)> {
    let Some(log) = run.records.log.as_ref().filter(|log| !log.new_keys.is_empty()) else {
        return Vec::new();
    };
    let (context, mut names) = (Context::of(&run.records, 0), Names::new(sites));
    let mut described = names.of(&context);
    let keys = log.new_keys.iter();
    keys.map(|new| (new.key, describe(new, &mut || described.stack(&new.stack, false))))
        .collect()
}

/// Classifies the operations whose keys the run's script did not know. `known` caches the roles across the runs of a batch.
pub fn new_roles(run: &Run, sites: &SiteIndex, known: &mut HashMap<u32, Role>) -> Vec<(u32, Role)> {
    new_keys(run, sites, |new, frames| {
        *known
            .entry(new.key)
            .or_insert_with(|| role(new.kind, new.size, &frames()))
    })
}

/// Classifies the operations whose keys the run's script did not know, and hashes the two innermost statements of each outside standard
/// libraries. Unlike a key, that hash is the same for all callers of a function. Two are needed since the first may be in a wrapper of
/// atomic operations.
pub fn new_roles_and_statements(run: &Run, sites: &SiteIndex) -> Vec<(u32, (Role, u64))> {
    new_keys(run, sites, |new, frames| {
        let (frames, mut hasher) = (frames(), DefaultHasher::new());
        let own = frames.iter().filter(|frame| !frame.of_system()).take(2);
        own.for_each(|frame| (&frame.file, frame.line, frame.column).hash(&mut hasher));
        (role(new.kind, new.size, &frames), hasher.finish())
    })
}
