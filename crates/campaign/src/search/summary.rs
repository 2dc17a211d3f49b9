//! Reduces a run to what the planner needs.

use crate::program::hash::Fnv;
use deadheat_confirm::{Outcome, Run};
use deadheat_planner::policies::thread_steps;
use deadheat_planner::{RunEnd, RunSummary};
use deadheat_wire::plan::ProcessName;

/// A hash of a run's thread switches and step count. Unlike the schedule hash, it omits the numbers of instrumented statements, which
/// change whenever any function changes.
pub fn hash_thread_switches(run: &Run) -> u64 {
    let switches = &run.records.switches;
    let mut hash = Fnv::default();
    // Only a sequence of unknown length cannot be encoded.
    postcard::to_extend(&switches.count(), &mut hash).unwrap_or_default();
    for switch in switches.decode_switches() {
        postcard::to_extend(&switch, &mut hash).unwrap_or_default();
    }
    postcard::to_extend(&run.records.counts().steps, &mut hash).unwrap_or_default();
    hash.number()
}

/// Summarises a run for the planner. The classification of its synchronisation edges is left empty, and the caller decides whether it
/// failed.
pub fn summarise_run(run: &Run) -> RunSummary {
    let records = &run.records;
    let ended = records.ended.as_ref();
    let switches = records.switches.decode_switches();
    let steps = |steps| thread_steps(switches.filter(|switch| switch.process == ProcessName::FIRST), steps);
    let mut thread_steps = ended.map(|ended| steps(ended.steps)).unwrap_or_default();
    if let Some(main) = thread_steps.first_mut() {
        *main = main.saturating_sub(records.start_up.steps);
    }
    RunSummary {
        end: match () {
            () if Outcome::of(run).inconclusive() => RunEnd::Stopped,
            () if records.reached_bound() => RunEnd::Bounded,
            () => RunEnd::Passed,
        },
        counts: records.counts(),
        thread_steps,
        wakes: ended.is_some_and(|ended| ended.wakes > 0),
        tries_locks: records.tries_locks,
        handles_signals: records.handles_signals,
        order: ended.map_or(0, |ended| ended.order),
        processes: records
            .searches
            .iter()
            .map(|of| (records.name(of.process), of.record.clone()))
            .collect(),
        classes: Vec::new(),
        busy: records.busy.clone(),
        stale_opportunities: records.weak.as_ref().map_or(0, |weak| weak.opportunities),
        stale_reads: deadheat_confirm::weak::choices(run).len() as u64,
    }
}
