//! Makes the runs of the exhaustive search, each of which follows a script of scheduling decisions.

use super::roles::classify_operation;
use crate::findings::describe::Names;
use crate::predict::detection::{Detection, Examined, Passes};
use crate::program::context::Context;
use crate::program::site_index::SiteIndex;
use deadheat_confirm::weak::{choices, plan_with_exact_stale_reads};
use deadheat_confirm::{Executor, Run, RunError};
use deadheat_dpor::{DporJob, DporJobResult};
use deadheat_model::execution::{DporCallStackTreatment, UnclassifiedCallStack};
use deadheat_model::search::Reversals;
use deadheat_model::weak::MemoryModel;
use deadheat_report::frame::Frame;
use deadheat_wire::plan::{Base, Plan, Policy, Search};
use deadheat_wire::weak::{Choices, WeakMemorySettings};
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// The base plan for all runs of the exhaustive search. For `tso` the runs use the C11 model and the search itself enforces `tso`, because
/// the runtime's store buffers allow only some orders of each execution.
pub fn exhaustive_base_plan(mut plan: Plan, model: MemoryModel) -> Plan {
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
    plan.extension.weak = Some(WeakMemorySettings {
        model,
        choices: Choices::Scripted,
        strengthened: Vec::new(),
    });
    plan
}

/// Makes one run of the exhaustive search, with race detection, along the scheduling decisions that `job` prescribes. The returned
/// `Detection` has a plan that repeats the run without that script.
pub fn run_exhaustive_job(
    executor: Executor<'_>,
    usual: &Plan,
    job: &DporJob,
    examined: &Examined,
) -> Result<(Detection, DporJobResult), RunError> {
    let mut plan = usual.clone();
    plan.extension.second.script = Some(job.build_run_script());
    let mut detection = Detection::flag_racy_memory(executor, plan, true)?;
    let log = detection.first.records.log.as_ref();
    let expansion = log.map(|log| job.analyse_run_log(log)).unwrap_or_default();
    executor.charge_cost(expansion.cost);
    detection.plan = plan_with_exact_stale_reads(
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
        detection = detection.make_remaining_detection_runs(executor, Passes::ReadsFrom, examined)?;
    }
    Ok((detection, expansion))
}

/// Calls `describe` for each operation that the run met but whose key (a hash of its call stack) the run's script of scheduling decisions
/// did not list. `describe` can request the operation's stack frames.
fn map_unclassified_operations<T>(
    run: &Run,
    sites: &SiteIndex,
    mut describe: impl FnMut(&UnclassifiedCallStack, &mut dyn FnMut() -> Vec<Frame>) -> T,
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

/// Decides how the exhaustive search treats each operation that the run met but its script did not list, by the operation's key. `known`
/// caches these roles across the runs of a batch.
pub fn classify_new_operations(
    run: &Run,
    sites: &SiteIndex,
    known: &mut HashMap<u32, DporCallStackTreatment>,
) -> Vec<(u32, DporCallStackTreatment)> {
    map_unclassified_operations(run, sites, |new, frames| {
        *known
            .entry(new.key)
            .or_insert_with(|| classify_operation(new.kind, new.size, &frames()))
    })
}

/// Decides how the exhaustive search treats each operation that the run met but its script did not list, and hashes the operation's two
/// innermost statements outside standard libraries. Unlike the operation's key, that hash is the same for all callers of a function. Two
/// are needed since the first may be in a wrapper of atomic operations.
pub fn classify_and_hash_new_operations(run: &Run, sites: &SiteIndex) -> Vec<(u32, (DporCallStackTreatment, u64))> {
    map_unclassified_operations(run, sites, |new, frames| {
        let (frames, mut hasher) = (frames(), DefaultHasher::new());
        let own = frames.iter().filter(|frame| !frame.of_system()).take(2);
        own.for_each(|frame| (&frame.file, frame.line, frame.column).hash(&mut hasher));
        (classify_operation(new.kind, new.size, &frames), hasher.finish())
    })
}
