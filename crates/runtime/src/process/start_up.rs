//! The start-up of a run: everything before the program creates its first thread or process.
//!
//! A single thread needs no scheduling and cannot race, so the start-up runs under `fifo`, records no switches, has no scheduling points at
//! target statements and watches no memory. It is therefore the same for all plans that have the same
//! [`start_up_plan`](deadheat_wire::server::start_up_plan), whatever their policy and targets. So it is executed once, and their runs are
//! forked at its end ([`checkpoint`]). Whatever depends on a field that `start_up_plan` clears must be set up in [`end`], not before.
//!
//! Targets still report uses of freed blocks during the start-up, for programs that never create a thread.

use crate::base::settings;
use crate::detect::observe;
use crate::direct::targets;
use crate::process::serve::{checkpoint, worker};
use crate::process::start;
use crate::sched::{policy, state, token};
use crate::site;
use crate::thread::{Thread, table};
use deadheat_model::ThreadId;

/// Called after the constructors, or earlier if the start-up ends in one. Takes the snapshot that the tests of an executable can share.
pub fn snapshot_before_main() {
    if worker::take_pre_main_snapshot() {
        start::replace_plan(b"");
        settings::plan()
            .iter()
            .for_each(|plan| token::bound(plan.hang_yields, plan.extension.ending));
    }
}

/// Called before the running thread creates a thread. The first such call ends the start-up, and is the point from which later runs can be
/// forked.
#[inline]
pub fn before_thread(t: &Thread) {
    if settings::in_start_up() {
        snapshot_before_main();
        checkpoint::snapshot_or_serve_forks(t);
        if crate::base::python::is_on() {
            token::restart(t);
            crate::memory::python_frames::record_object_address_hash();
        }
        end();
    }
    if table::all().count() == 1 {
        state::scheduler().start_step_and_cost_limits();
    }
}

/// Called before a generated test reads the part of the plan that tells it what to do. Runs that share a start-up are forked here at the
/// latest, since that part differs between them.
pub fn checkpoint_before_generated_test(t: &Thread) {
    if settings::in_start_up() {
        snapshot_before_main();
        checkpoint::snapshot_or_serve_forks(t);
    }
}

/// Ends the start-up, if it is still running: the whole plan applies from here on.
pub fn end() {
    snapshot_before_main();
    let Some(plan) = settings::plan().filter(|_| settings::end_single_threaded_start_up()) else {
        return;
    };
    site::hot::reset_execution_counts();
    targets::forget_hits();
    let policy = policy::create_policy(plan, ThreadId::MAIN);
    if token::follow(policy, policy::follows_recorded_schedule(plan)) {
        crate::detect::successions::start(plan.places);
    }
    state::scheduler().trail.record_switches(plan.record_schedule);
    state::scheduler().stalls.apply_plan_limits(&plan.extension);
    observe::start_up_ended(plan);
    let aim_order = plan.extension.third.aim_order;
    plan.extension
        .second
        .script
        .iter()
        .for_each(|script| crate::systematic::start_scripted_run(script, aim_order));
}
