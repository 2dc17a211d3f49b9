//! Counts how many runs of all cases were made in place (in a reused process), to compare two systems. It needs `DEADHEAT_IN_PLACE=count`.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The total number of runs that were made in place (in a reused process), and the number made in other processes.
static RUNS_IN_REUSED_AND_OTHER_PROCESSES: [AtomicU64; 2] = [const { AtomicU64::new(0) }; 2];

/// Reads from a hunt's standard error how many runs were made in place (in a reused process), and how many in other processes.
fn parse_process_reuse_counts(log: &str) -> [u64; 2] {
    ["in place", "in another process"].map(|way| {
        let prefix = format!("deadheat: runs {way}: ");
        log.lines()
            .filter_map(|line| line.strip_prefix(&prefix)?.parse::<u64>().ok())
            .sum()
    })
}

/// Prints how many runs of one test case were made in place (in a reused process) and how many were not, if its log says so, and adds them
/// to the totals.
pub(super) fn add(case: &str, log: &str) {
    let [in_place, others] = parse_process_reuse_counts(log);
    if in_place + others > 0 {
        println!("runs of {case}: {in_place} in place, {others} in other processes");
        RUNS_IN_REUSED_AND_OTHER_PROCESSES[0].fetch_add(in_place, Relaxed);
        RUNS_IN_REUSED_AND_OTHER_PROCESSES[1].fetch_add(others, Relaxed);
    }
}

/// Prints how many runs of all test cases were made in place (in a reused process) and how many were not, if any were counted.
pub(super) fn print_totals() {
    let [in_place, others] = RUNS_IN_REUSED_AND_OTHER_PROCESSES
        .each_ref()
        .map(|total| total.load(Relaxed));
    if in_place + others > 0 {
        println!("all runs: {in_place} in place, {others} in other processes");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counts_of_all_stages_are_added() {
        let log = "deadheat: runs in place: 7\ndeadheat: runs abandoned: 1\n\
                   deadheat: runs in another process: 3\ndeadheat: runs in place: 2\n";
        assert_eq!(parse_process_reuse_counts(log), [9, 3]);
    }
}
