//! `pthread_barrier_*`: arrived at 0, round at 4, count at 8 (where glibc's init puts it), threads yet to leave at 16.
//!
//! Happens-before edges are kept per round, so that a thread that runs ahead into the next round gives
//! nothing to those that still leave the last one.

use super::{interpose, shared};
use crate::base::objects;
use crate::detect::{misuse, observe};
use crate::sched::state::progress;
use crate::sched::token::{point, wait};
use crate::thread::NEVER;
use crate::thread::wait::{Wait, word};
use core::ffi::c_void;
use core::sync::atomic::Ordering::{Relaxed, Release};
use deadheat_model::{ObjectKind, Operation};
use libc::c_int;

const ROUND: u64 = 4;
const COUNT: u64 = 8;
const SHARED: u64 = 12;
const LEAVING: u64 = 16;
const SIZE: u64 = 32;
const SERIAL_THREAD: c_int = -1;

/// Key of one round's edges: user addresses leave the upper bits free.
fn edge(a: u64, round: i32) -> u64 {
    a ^ (round as u64 & 0xffff) << 48
}

interpose! {
    fn pthread_barrier_wait(t; barrier: *mut c_void) -> c_int {
        let a = barrier as u64;
        let arrive = Operation::Acquire(ObjectKind::Barrier, objects::object(a));
        point(arrive);
        let round = word(a + ROUND).load(Relaxed);
        observe::release_edge(t.id, ObjectKind::Barrier, edge(a, round));
        let is_shared = word(a + SHARED).load(Relaxed) != 0;
        let arrived = word(a).fetch_add(1, Relaxed) + 1;
        progress();
        if arrived == word(a + COUNT).load(Relaxed) {
            word(a).store(0, Relaxed);
            word(a + LEAVING).fetch_add(arrived - 1, Relaxed);
            word(a + ROUND).store(round.wrapping_add(1), Release);
            observe::acquire_edge(t.id, ObjectKind::Barrier, edge(a, round));
            if arrived == 1 {
                observe::forget_edge(ObjectKind::Barrier, edge(a, round));
            }
            if is_shared {
                shared::taken(t);
            }
            point(Operation::Continue);
            return SERIAL_THREAD;
        }
        while word(a + ROUND).load(Relaxed) == round {
            t.shared.set(is_shared);
            wait(t, Wait::Barrier(a, round), Operation::Continue, NEVER);
        }
        observe::acquire_edge(t.id, ObjectKind::Barrier, edge(a, round));
        if word(a + LEAVING).fetch_sub(1, Release) == 1 {
            observe::forget_edge(ObjectKind::Barrier, edge(a, round));
        }
        if is_shared {
            shared::taken(t);
        }
        0
    }
    fn pthread_barrier_destroy(t; barrier: *mut c_void) -> c_int {
        let a = barrier as u64;
        misuse::destroys_barrier(t, a, word(a + ROUND).load(Relaxed));
        shared::until_left(t, ObjectKind::Barrier, a + LEAVING, word(a + SHARED).load(Relaxed) != 0);
        observe::destroyed(a, SIZE);
        0
    }
}
