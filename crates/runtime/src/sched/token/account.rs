//! Points that the running thread passed by itself ([`crate::detect::journal`]): how many it may, and what they amount to.

use super::Scheduler;
use crate::base::held::Held;
use crate::hooks::journal::{Passed as Point, Points};
use crate::hooks::{lock_order, observe};
use crate::os::clock;
use crate::sched::thread::Thread;
use crate::sched::trail::{Event, Trail};
use deadheat_detect::LockId;
use deadheat_model::{LockMode, ObjectKind, ThreadId};
use deadheat_schedule::{AnyPolicy, Policy};
use deadheat_wire::plan::Spot;

/// Slots of the cache of locks passed.
const PASSED: usize = 4096;

/// A lock passed lately: what there is to know of it.
#[derive(Clone, Copy)]
struct Passed {
    address: u64,
    /// The detector's number of it.
    lock: LockId,
}

static PASSED_LATELY: Held<[Passed; PASSED]> = Held::new(
    [Passed {
        address: 0,
        lock: LockId(0),
    }; PASSED],
);

#[inline(always)]
fn slot(address: u64) -> &'static mut Passed {
    &mut PASSED_LATELY.get()[(address >> 3 ^ address >> 15) as usize % PASSED]
}

/// The lock at this address is gone.
pub fn forget(address: u64) {
    let passed = slot(address);
    if passed.address == address {
        passed.address = 0;
    }
}

impl Scheduler {
    /// The first thread that the policy held back and had to let go.
    pub fn let_go(&self) -> Option<ThreadId> {
        self.policy.as_ref().and_then(AnyPolicy::let_go)
    }

    /// How many points the thread may pass without a decision.
    pub fn spare(&self, t: &Thread) -> u32 {
        let unfair = t.kept_waiting >= super::UNFAIR || self.starved.is_some();
        // The search and reads-from edges need to see each lock when it is taken.
        let observed = self.policy.as_ref().is_some_and(AnyPolicy::searches) || crate::hooks::reads_from::enabled();
        if t.keep > 0 || t.pending & !t.mask != 0 || self.restless || unfair || observed {
            0
        } else if self.threads.live.len() == 1 {
            u32::MAX
        } else {
            self.policy.as_ref().map_or(0, |policy| policy.spare()[0])
        }
    }

    /// Makes up for points passed, in their order.
    pub fn account(&mut self, t: &mut Thread, passed: Points) {
        const MUTEX: ObjectKind = ObjectKind::Mutex;
        let first = self.step;
        let ordered = passed.ordered;
        // A lock given back goes on from a point of its own.
        let (mut entries, mut given_back) = (0, 0);
        let mut locks = passed.locks;
        let bare = !ordered && !observe::has_lock_edges();
        loop {
            if bare {
                let pairs = locks.take_pairs();
                self.passed_through(t, pairs);
                entries += 2 * pairs;
                given_back += pairs;
            }
            let Some(point) = locks.next() else { break };
            entries += 1;
            let (Point::Taken(address, _) | Point::Given(address)) = point;
            let lately = slot(address);
            if lately.address != address {
                let lock = observe::mutex(address);
                *lately = Passed { address, lock };
            }
            let lock = lately.lock;
            let Point::Taken(_, place) = point else {
                given_back += 1;
                self.gives(t);
                t.release(MUTEX, address);
                lock_order::gave(t.id, MUTEX, address);
                observe::gave(t.id, MUTEX, address);
                continue;
            };
            self.trail.mix(t.id, Event::Comes, Trail::takes(MUTEX));
            self.idled = 0;
            t.idle_calls = 0;
            // Mostly it is given back before anything else happens.
            if locks.take_given(address) {
                if ordered {
                    lock_order::passed_through(t.id, address, place as u32);
                }
                entries += 1;
                given_back += 1;
                self.gives(t);
                observe::passed_through(t.id, lock);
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
            t.locks.push_back((MUTEX, address, LockMode::Write, spot));
            observe::took(t.id, MUTEX, address);
        }
        self.step += entries + given_back;
        clock::ticks(entries + given_back);
        if passed.counted
            && let Some(policy) = &mut self.policy
        {
            policy.passed(entries as u32);
        }
        if first >> 10 != self.step >> 10 {
            crate::base::report::heartbeat(self.step);
        }
    }

    /// So many locks were taken and given back at once, where that leaves nothing but their place in the trail. Most
    /// points of most runs are such.
    fn passed_through(&mut self, t: &mut Thread, pairs: u64) {
        let mut hash = self.trail.hash;
        for _ in 0..pairs {
            hash.mix(t.id, Event::Comes, Trail::takes(ObjectKind::Mutex));
            hash.mix(t.id, Event::Comes, Trail::gives(ObjectKind::Mutex));
        }
        self.trail.hash = hash;
        if pairs > 0 {
            self.idled = 0;
            t.idle_calls = 0;
        }
    }

    #[inline(always)]
    fn gives(&mut self, t: &Thread) {
        let gives = Trail::gives(ObjectKind::Mutex);
        self.trail.mix(t.id, Event::Comes, gives);
    }
}
