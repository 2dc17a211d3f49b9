//! The start-up of a run: everything before the program creates its first thread or process.
//!
//! A single thread needs no scheduling and cannot race, so the start-up runs under `fifo`, records no switches, has no scheduling points at
//! targets and watches no granules. It is therefore the same for all plans that have the same
//! [`start_up_plan`](deadheat_wire::server::start_up_plan), and their runs can be forked at its end ([`checkpoint`]). Whatever depends on a
//! field that `start_up_plan` clears must be set up in [`end`], not before.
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
pub fn before_main() {
    if worker::take_shared_snapshot() {
        start::replace_plan(b"");
        settings::plan()
            .iter()
            .for_each(|plan| token::bound(plan.hang_yields, plan.extension.ending));
    }
}

/// Called before the running thread creates a thread. The first such call ends the start-up, and is where a checkpoint forks its runs.
#[inline]
pub fn before_thread(t: &Thread) {
    if settings::in_start_up() {
        before_main();
        checkpoint::serve(t);
        if crate::base::python::is_on() {
            token::restart(t);
            crate::memory::python_frames::record_layout();
        }
        end();
    }
    if table::all().count() == 1 {
        state::scheduler().bound_from_here();
    }
}

/// Called before a generated test reads its request. A checkpoint forks its runs here at the latest, since their requests differ.
pub fn before_request(t: &Thread) {
    if settings::in_start_up() {
        before_main();
        checkpoint::serve(t);
    }
}

/// Ends the start-up, if it is still running: the whole plan applies from here on.
pub fn end() {
    before_main();
    let Some(plan) = settings::plan().filter(|_| settings::leave_start_up()) else {
        return;
    };
    site::hot::reset();
    targets::forget_hits();
    let policy = policy::policy(plan, ThreadId::MAIN);
    if token::follow(policy, policy::is_recorded(plan)) {
        crate::detect::successions::start(plan.places);
    }
    state::scheduler().trail.record_switches(plan.record_schedule);
    state::scheduler().stalls.restrict(&plan.extension);
    observe::start_up_ended(plan);
    let aim_order = plan.extension.third.aim_order;
    plan.extension
        .second
        .script
        .iter()
        .for_each(|script| crate::systematic::start(script, aim_order));
}
