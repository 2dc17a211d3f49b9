//! Reports the lock operations that the journal has logged to the scheduler and the detectors, in their order.

use crate::base::held::Shared;
use crate::detect::journal::{Passed as Point, Points};
use crate::detect::{clocks, lock_order};
use crate::sched::state::scheduler;
use crate::thread::Thread;
use core::cell::Cell;
use deadheat_detect::LockId;
use deadheat_model::{LockMode, ObjectKind};
use deadheat_wire::plan::Spot;

/// The number of slots in the cache of recently logged locks.
const PASSED: usize = 4096;

/// A cache entry that maps the address of a recently logged lock to its ID in the detector.
#[derive(Clone, Copy)]
pub struct Passed {
    address: u64,
    /// The detector's ID for the lock.
    lock: LockId,
}

static PASSED_LATELY: Shared<[Cell<Passed>; PASSED]> = Shared(
    [const {
        Cell::new(Passed {
            address: 0,
            lock: LockId(0),
        })
    }; PASSED],
);

#[inline(always)]
pub fn slot(address: u64) -> &'static Cell<Passed> {
    &PASSED_LATELY[(address >> 3 ^ address >> 15) as usize % PASSED]
}

/// Removes a lock that no longer exists from the cache of lock IDs.
pub fn forget(address: u64) {
    let passed = slot(address);
    if passed.get().address == address {
        passed.update(|passed| Passed { address: 0, ..passed });
    }
}

/// Applies the lock operations that `t` logged in the journal to the scheduler and the detectors, in their order.
pub fn account(t: &Thread, passed: Points) {
    const MUTEX: ObjectKind = ObjectKind::Mutex;
    let s = scheduler();
    let ordered = passed.ordered;
    // A lock given back goes on from a point of its own.
    let (mut entries, mut given_back) = (0, 0);
    let mut locks = passed.locks;
    let bare = !ordered && !clocks::has_lock_edges();
    loop {
        if bare {
            let pairs = locks.take_pairs();
            s.passed_through(t, pairs);
            entries += 2 * pairs;
            given_back += pairs;
        }
        let Some(point) = locks.next() else { break };
        entries += 1;
        let (Point::Taken(address, _) | Point::Given(address)) = point;
        let lately = slot(address);
        if lately.get().address != address {
            let lock = clocks::mutex(address);
            lately.set(Passed { address, lock });
        }
        let lock = lately.get().lock;
        let Point::Taken(_, place) = point else {
            given_back += 1;
            s.gives(t);
            t.release(MUTEX, address);
            lock_order::gave(t.id, MUTEX, address);
            clocks::gave(t.id, MUTEX, address);
            continue;
        };
        s.takes(t);
        // Mostly it is given back before anything else happens.
        if locks.take_given(address) {
            if ordered {
                lock_order::passed_through(t.id, address, place as u32);
            }
            entries += 1;
            given_back += 1;
            s.gives(t);
            clocks::passed_through(t.id, lock);
            continue;
        }
        if ordered {
            lock_order::passed(t.id, address, place as u32);
        }
        let spot = if ordered {
            lock_order::spot_of(place as u32)
        } else {
            let call = place;
            Spot { call, caller: 0 }
        };
        t.locks.borrow_mut().push_back((MUTEX, address, LockMode::Write, spot));
        clocks::took(t.id, MUTEX, address);
    }
    s.passed(entries, given_back, passed.counted);
}
