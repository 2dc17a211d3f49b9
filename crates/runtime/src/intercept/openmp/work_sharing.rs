//! Spreads work that goes to whichever thread asks first: chunks of dynamic and guided loops, and `single` blocks.
//!
//! The library hands it out without a scheduling point, so one thread would take all of it and nothing would race. A thread
//! that has taken a piece therefore lets the others run.

use crate::base::held::{Held, RefMut};
use crate::sched::{running, token};
use alloc::vec::Vec;
use core::ffi::{c_int, c_void};

const OMPT_SCOPE_BEGIN: c_int = 1;
/// Values of `ompt_work_t`.
const OMPT_WORK_SINGLE_EXECUTOR: c_int = 3;
const OMPT_WORK_LOOP_STATIC: c_int = 10;
/// The value of `ompt_dispatch_t` which says that a thread has been given a chunk of a loop.
const OMPT_DISPATCH_LOOP_CHUNK: c_int = 3;
/// The number of loop chunks in a run up to which a thread yields after every chunk. After that, it yields only at chunks 1, 2, 4, 8 and so
/// on of each loop.
const CHUNKS_BEFORE_YIELD_BACKOFF: u64 = 1024;

#[derive(Clone, Copy, Default)]
struct LoopChunkCounts {
    is_static: bool,
    in_loop: u64,
    in_run: u64,
}

/// The counts of loop chunks that each thread has taken, indexed by thread number.
static CHUNK_COUNTS_BY_THREAD: Held<Vec<LoopChunkCounts>> = Held::new(Vec::new());

/// The OMPT callbacks that spread work among threads, each with its number in `ompt_callbacks_t`.
pub fn callbacks() -> [(c_int, *const c_void); 2] {
    [(20, on_worksharing_construct as _), (32, on_work_dispatched as _)]
}

fn chunk_counts_of_thread(thread: u32) -> RefMut<'static, LoopChunkCounts> {
    CHUNK_COUNTS_BY_THREAD.borrow_mut().map(|all| {
        all.resize(all.len().max(thread as usize + 1), LoopChunkCounts::default());
        &mut all[thread as usize]
    })
}

extern "C" fn on_worksharing_construct(kind: c_int, endpoint: c_int) {
    match (running::me(), kind, endpoint) {
        (Some(t), OMPT_WORK_SINGLE_EXECUTOR, OMPT_SCOPE_BEGIN) => token::pass_turn(t),
        (Some(t), _, OMPT_SCOPE_BEGIN) => {
            let mut taken = chunk_counts_of_thread(t.id.0);
            (taken.is_static, taken.in_loop) = (kind == OMPT_WORK_LOOP_STATIC, 0);
        }
        _ => {}
    }
}

extern "C" fn on_work_dispatched(_: *const c_void, _: *const c_void, kind: c_int) {
    let Some(t) =
        running::me().filter(|t| kind == OMPT_DISPATCH_LOOP_CHUNK && !chunk_counts_of_thread(t.id.0).is_static)
    else {
        return;
    };
    let mut taken = chunk_counts_of_thread(t.id.0);
    (taken.in_loop, taken.in_run) = (taken.in_loop + 1, taken.in_run + 1);
    if taken.in_run <= CHUNKS_BEFORE_YIELD_BACKOFF || taken.in_loop.is_power_of_two() {
        drop(taken);
        token::pass_turn(t);
    }
}
