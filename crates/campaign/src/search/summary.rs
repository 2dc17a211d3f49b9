//! Reduces a run to what the planner needs.

use deadheat_confirm::{Outcome, Records, Run};
use deadheat_planner::policies::thread_steps;
use deadheat_planner::{Counts, RunEnd, RunSummary};
use deadheat_wire::plan::ProcessName;

/// What all processes of a run did.
pub fn counts(records: &Records) -> Counts {
    let mut counts = Counts {
        sites: records.modules.iter().map(|module| u64::from(module.sites)).sum(),
        ..Counts::default()
    };
    for ended in records.ended.iter().chain(&records.children) {
        counts.threads += u64::from(ended.threads);
        counts.steps += ended.steps;
        counts.switches += ended.switches;
        counts.back_edges += ended.back_edges;
    }
    // A process that was killed has only its last heartbeat.
    counts.steps = counts.steps.max(records.steps);
    for work in &records.work {
        let total = &mut counts.work;
        total.allocations += work.allocations;
        total.allocated_bytes = total.allocated_bytes.saturating_add(work.allocated_bytes);
        total.slow_checks += work.slow_checks;
        total.watched_accesses += work.watched_accesses;
        total.range_bytes = total.range_bytes.saturating_add(work.range_bytes);
        total.transfers += work.transfers;
        total.read_bytes += work.read_bytes;
    }
    counts
}

/// The summary of a run, without the classes of its edges. The caller decides whether it failed.
pub fn of(run: &Run) -> RunSummary {
    let records = &run.records;
    let ended = records.ended.as_ref();
    let steps = |steps| thread_steps(records.switches_of(ProcessName::FIRST), steps);
    RunSummary {
        end: match () {
            () if Outcome::of(run).inconclusive() => RunEnd::Stopped,
            () if records.reached_bound() => RunEnd::Bounded,
            () => RunEnd::Passed,
        },
        counts: counts(records),
        thread_steps: ended.map(|ended| steps(ended.steps)).unwrap_or_default(),
        wakes: ended.is_some_and(|ended| ended.wakes > 0),
        order: ended.map_or(0, |ended| ended.order),
        processes: records
            .searches
            .iter()
            .map(|of| (records.name(of.process), of.record.clone()))
            .collect(),
        classes: Vec::new(),
        places: records.places.clone(),
        busy: records.busy.clone(),
        stale_opportunities: records.weak.as_ref().map_or(0, |weak| weak.opportunities),
        stale_reads: deadheat_confirm::weak::choices(run).len() as u64,
    }
}
