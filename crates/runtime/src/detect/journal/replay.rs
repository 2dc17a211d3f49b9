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
const LOCK_ID_CACHE_SLOTS: usize = 4096;

/// A cache entry that maps the address of a recently logged lock to its ID in the detector.
#[derive(Clone, Copy)]
pub struct CachedLockId {
    address: u64,
    /// The detector's ID for the lock.
    lock: LockId,
}

static LOCK_ID_CACHE: Shared<[Cell<CachedLockId>; LOCK_ID_CACHE_SLOTS]> = Shared(
    [const {
        Cell::new(CachedLockId {
            address: 0,
            lock: LockId(0),
        })
    }; LOCK_ID_CACHE_SLOTS],
);

#[inline(always)]
pub fn lock_id_cache_slot(address: u64) -> &'static Cell<CachedLockId> {
    &LOCK_ID_CACHE[(address >> 3 ^ address >> 15) as usize % LOCK_ID_CACHE_SLOTS]
}

/// Removes a lock that no longer exists from the cache of lock IDs.
pub fn forget(address: u64) {
    let passed = lock_id_cache_slot(address);
    if passed.get().address == address {
        passed.update(|passed| CachedLockId { address: 0, ..passed });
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
    let bare = !ordered && !clocks::tracks_lock_happens_before();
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
        let lately = lock_id_cache_slot(address);
        if lately.get().address != address {
            let lock = clocks::mutex_lock_id(address);
            lately.set(CachedLockId { address, lock });
        }
        let lock = lately.get().lock;
        let Point::Taken(_, place) = point else {
            given_back += 1;
            s.gives(t);
            t.release(MUTEX, address);
            lock_order::gave(t.id, MUTEX, address);
            clocks::apply_unlock_to_clocks(t.id, MUTEX, address);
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
            clocks::on_lock_unlock_pair(t.id, lock);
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
        clocks::apply_lock_to_clocks(t.id, MUTEX, address);
    }
    s.passed(entries, given_back, passed.counted);
}
