//! Spreads work that goes to whichever thread asks first: chunks of dynamic and guided loops, and `single` blocks.
//!
//! The library hands it out without a scheduling point, so one thread would take all of it and nothing would race. A thread
//! that has taken a piece therefore lets the others run.

use crate::base::held::{Held, RefMut};
use crate::sched::{running, token};
use alloc::vec::Vec;
use core::ffi::{c_int, c_void};

const BEGIN: c_int = 1;
/// Values of `ompt_work_t`.
const SINGLE_EXECUTOR: c_int = 3;
const STATIC_LOOP: c_int = 10;
/// A value of `ompt_dispatch_t`.
const LOOP_CHUNK: c_int = 3;
/// A thread yields after each of its first this many loop chunks in a run. After that, only at chunks 1, 2, 4, 8 and so on of each loop.
const EVERY_CHUNK: u64 = 1024;

#[derive(Clone, Copy, Default)]
struct Taken {
    is_static: bool,
    in_loop: u64,
    in_run: u64,
}

/// The counts of loop chunks that each thread has taken, indexed by thread number.
static TAKEN: Held<Vec<Taken>> = Held::new(Vec::new());

/// The OMPT callbacks that spread work among threads, each with its number in `ompt_callbacks_t`.
pub fn callbacks() -> [(c_int, *const c_void); 2] {
    [(20, work as _), (32, dispatch as _)]
}

fn taken(thread: u32) -> RefMut<'static, Taken> {
    TAKEN.borrow_mut().map(|all| {
        all.resize(all.len().max(thread as usize + 1), Taken::default());
        &mut all[thread as usize]
    })
}

extern "C" fn work(kind: c_int, endpoint: c_int) {
    match (running::me(), kind, endpoint) {
        (Some(t), SINGLE_EXECUTOR, BEGIN) => token::pass_turn(t),
        (Some(t), _, BEGIN) => {
            let mut taken = taken(t.id.0);
            (taken.is_static, taken.in_loop) = (kind == STATIC_LOOP, 0);
        }
        _ => {}
    }
}

extern "C" fn dispatch(_: *const c_void, _: *const c_void, kind: c_int) {
    let Some(t) = running::me().filter(|t| kind == LOOP_CHUNK && !taken(t.id.0).is_static) else {
        return;
    };
    let mut taken = taken(t.id.0);
    (taken.in_loop, taken.in_run) = (taken.in_loop + 1, taken.in_run + 1);
    if taken.in_run <= EVERY_CHUNK || taken.in_loop.is_power_of_two() {
        drop(taken);
        token::pass_turn(t);
    }
}
