//! Forwards the scheduler's events, such as a thread's start or a lock acquisition, to the runtime's detectors and recorders.

use crate::detect::{clocks, dead_frame, hazards, journal, kernel_edges, lock_order, observe, repeated_loads};
use crate::detect::{contention, stuck_threads, successions};
use crate::direct::{event_trace, quarantine, targets};
use crate::events::types::*;
use crate::events::{self, Observer, Place, Stuck};
use crate::process::{finish, self_check, start_up};
use crate::site::hot;
use crate::systematic;

struct SchedulerEventForwarder;

events::wire!(SchedulerEventForwarder);

impl Observer for SchedulerEventForwarder {
    fn before_thread(t: &Thread) {
        start_up::before_thread(t);
    }

    fn before_test_reads_plan(t: &Thread) {
        start_up::checkpoint_before_generated_test(t);
    }

    fn before_process() {
        start_up::end();
    }

    fn thread_started(t: &Thread) {
        observe::thread_started(t.id);
    }

    fn thread_resumed(t: &Thread, step: u64) {
        hot::open_gates();
        observe::switched(t.id);
        event_trace::resumes(t, step);
    }

    fn thread_ended(t: &Thread, step: u64) {
        observe::thread_ended(t.id);
        event_trace::ends(t, step);
        successions::ends(t);
        systematic::log_thread_end(t);
    }

    fn thread_vanished(t: &Thread) {
        crate::intercept::threads::vanished(t);
    }

    #[inline(always)]
    fn arrives(t: &Thread, step: u64, next: &Operation) {
        event_trace::comes(t, step, next);
        successions::comes(t, next);
        contention::record_operation_if_enabled(t, next);
        systematic::on_scheduling_point(t, next);
        if step.is_multiple_of(crate::sched::token::HEARTBEAT_STEPS)
            && let Some(clocks) = clocks::clocks()
        {
            crate::base::work::set_atomic_variable_count(clocks.atomic_variables());
        }
        if !matches!(next, Operation::Access(_) | Operation::End) {
            hot::on_thread_synchronisation();
        }
    }

    fn uses_object(t: &Thread, kind: ObjectKind, address: u64) {
        quarantine::synchronised(t, kind, address);
        dead_frame::check_use_after_return(t, kind, address);
    }

    fn waits(t: &Thread, step: u64) {
        event_trace::waits(t, step);
        systematic::on_wait_begin(t);
    }

    fn wait_ended(t: &Thread, wait: Wait) {
        dead_frame::check_awaited_lock_is_alive(t, wait);
    }

    fn lock_acquired(t: &Thread, kind: ObjectKind, address: u64, mode: LockMode) -> Spot {
        lock_order::took(t, kind, address, mode);
        successions::took(t, kind, address);
        observe::acquired(t.id, kind, address, mode);
        lock_order::spot(t)
    }

    fn lock_released(t: &Thread, kind: ObjectKind, address: u64, mode: LockMode) {
        lock_order::gave(t.id, kind, address);
        observe::released(t.id, kind, address, mode);
    }

    fn pick(question: &Question<'_>) -> Option<ThreadId> {
        systematic::pick_next_thread(question)
    }

    fn threads_met(met: &Met, step: u64) {
        targets::met(met, step);
    }

    #[inline(always)]
    fn flush_lock_journal(t: &Thread) {
        if journal::is_open(t) {
            journal::settle(t);
        }
    }

    #[inline(always)]
    fn flush_batched_atomics() {
        repeated_loads::end();
    }

    fn cycle_part(t: &Thread, part: CyclePart) -> Operation {
        lock_order::refreshed(t, part)
    }

    fn innermost_lock_word(t: &Thread) -> Option<u64> {
        let clocks = clocks::clocks()?;
        let (kind, object) = clocks.lock_object(clocks.held(t.id).last()?.lock)?;
        (kind == ObjectKind::LockWord).then_some(object.address)
    }

    fn signal_arrived() {
        journal::buffer::signal_came();
    }

    fn signal_taken(t: &Thread, signal: i32) {
        systematic::give_up(deadheat_model::execution::Obstacle::External);
        kernel_edges::on_signal_received(t, signal);
    }

    fn handler_changed_errno(t: &Thread, handler: usize) {
        hazards::spoiled_errno(t, handler);
    }

    fn libraries_loaded(images: &[Image], opened: u64) {
        self_check::self_check(images);
        crate::detect::kernel_order::note_imports(images);
        crate::os::own_ids::note_imports(images);
        self_check::libraries(images);
        crate::intercept::library_hooks::attach(images, Some(opened));
    }

    fn is_stuck(stuck: Stuck<'_>) {
        stuck_threads::record_deadlock_or_hang(stuck);
    }

    fn run_ends(how: EndKind, place: Option<Place>) {
        finish::write_final_records(how, place);
    }
}
