//! The counts from which the cost of a run is computed.

use super::Records;
use deadheat_model::cost::RunCostCounters;
use deadheat_wire::residue::Residue;
use deadheat_wire::usage::Use;

impl Records {
    /// The cost of the run, which is charged to the budget. `detects` says whether the run had race detection.
    pub fn cost(&self, detects: bool) -> deadheat_model::cost::Cost {
        self.counts()
            .with_fast_path_discount(self.repeated_steps)
            .run_cost(detects)
    }

    /// The counts of threads, steps, switches and other work, summed over all processes of the run.
    pub fn counts(&self) -> RunCostCounters {
        let mut counts = RunCostCounters {
            sites: self.modules.iter().map(|module| u64::from(module.sites)).sum(),
            atomics: self.atomic_variables,
            rare: self.rare_work,
            needs_restart: self.rare_work.connections > 0 && self.may_notice.contains(&Residue::Ports),
            is_interpreted: !self.labels.is_empty(),
            processes: Some((self.processes.len() + self.helpers.len()) as u64)
                .filter(|count| *count > 1 || self.used.iter().any(|used| is_proc_thread_info_file(used)))
                .unwrap_or(0),
            ..RunCostCounters::default()
        };
        // Other runs are mostly made from scratch.
        if counts.processes == 0 && !counts.needs_restart {
            counts.start_up = self.start_up;
        }
        for ended in self.ended.iter().chain(&self.children) {
            counts.threads += u64::from(ended.threads);
            counts.steps += ended.steps;
            counts.switches += ended.switches;
            counts.back_edges += ended.back_edges;
        }
        // A process that was killed has only its last heartbeat.
        counts.steps = counts.steps.max(self.steps);
        for work in &self.work {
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
}

/// Whether `used` is a file in `/proc` in which a process can see its kernel threads.
fn is_proc_thread_info_file(used: &Use) -> bool {
    let Use::File(_, path) = used else { return false };
    let mut parts = path
        .strip_prefix(b"/proc/")
        .unwrap_or_default()
        .split(|byte| *byte == b'/');
    let is_process = |name: &[u8]| name == b"self" || name.iter().all(u8::is_ascii_digit);
    parts.next().is_some_and(is_process)
        && parts
            .next()
            .is_some_and(|name| name.starts_with(b"stat") || name == b"task")
}
