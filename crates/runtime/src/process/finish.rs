//! Writes the last records of a run.

use crate::base::report;
use crate::detect::observe;
use crate::direct::targets;
use crate::events::Place;
use crate::sched::state::scheduler;
use crate::thread::table;
use deadheat_wire::record::{EndKind, Ended, Record};

/// Writes the final records of a run: the results of the scheduler and of every observer, and how the run ended.
pub fn write_final_records(how: EndKind, place: Option<Place>) {
    crate::detect::journal::settle_own();
    crate::intercept::mutex::process_ends();
    if matches!(how, EndKind::Exit(_)) && !crate::systematic::has_run_ended_early() {
        // A program that was stopped could still have released its locks and joined its threads.
        if !crate::os::ending::is_early() {
            crate::detect::misuse::process_ends();
            crate::detect::hazards::process_ends();
        }
        crate::os::written_files::record_file_hashes();
    }
    let s = scheduler();
    s.trail.flush();
    if let Some(t) = table::thread(crate::sched::running::current()) {
        crate::detect::successions::ends(t);
    }
    let how = match (how, s.ring()) {
        // A test that joins with a time limit fails a check because of the deadlock.
        (EndKind::Exit(_) | EndKind::Signal(libc::SIGABRT), Some(first)) => {
            crate::detect::stuck_threads::record_deadlock_cycle(first);
            EndKind::Deadlock
        }
        _ => how,
    };
    if matches!(how, EndKind::Deadlock | EndKind::Hang) {
        crate::sched::tasks::record_suspended_tasks();
    }
    crate::systematic::write_event_log(how);
    observe::finish();
    crate::detect::successions::finish();
    crate::sched::search::record_search_results();
    crate::concolic::sources::finish();
    crate::base::not_modelled::report_unmodelled_calls();
    report::heartbeat(s.step.get());
    crate::os::family::leaves();
    let (at, fault_address) = match place {
        Some(place) => (Some(place.at), place.fault),
        None => (None, None),
    };
    crate::os::usage::record_entered_functions();
    report::write(&Record::RepeatedSteps(crate::base::work::batched_scheduling_points()));
    if let Some(count) = crate::detect::clocks::clocks().map(|clocks| clocks.atomic_variables()) {
        report::write(&Record::AtomicVariables(count));
    }
    if let Some(rare) = crate::base::work::rare_event_counters() {
        report::write(&Record::RareWork(rare));
    }
    report::write(&Record::Work(crate::base::work::work_counters()));
    report::write(&Record::Ended(Ended {
        how,
        pid: report::process_id(),
        schedule_hash: s.trail.hash(s.step.get()),
        steps: s.step.get(),
        order: crate::detect::successions::hash(),
        switches: s.trail.switched.get(),
        threads: table::all().count(),
        back_edges: observe::back_edges(),
        virtual_ns: crate::os::clock::now(),
        target_hits: observe::target_hits(),
        let_go: s.let_go(),
        wakes: s.wakes.get(),
        hurried_ns: s.stalls.total_delay_ns(),
        others: s.others.get(),
        stopped: targets::has_stopped(),
        at,
        fault_address,
        assertion: crate::os::ending::take_assertion(),
    }));
    if how != EndKind::Exec {
        report::leave();
    }
}
