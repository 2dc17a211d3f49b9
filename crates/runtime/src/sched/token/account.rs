//! Points that the running thread passed by itself ([`crate::detect::journal`]): how many it may, and what they amount to.

use crate::os::clock;
use crate::sched::state::Scheduler;
use crate::sched::trail::{Event, Trail};
use crate::thread::{Thread, table};
use deadheat_model::{ObjectKind, ThreadId};
use deadheat_schedule::{AnyPolicy, Policy};

impl Scheduler {
    /// The first thread that the policy held back and had to let go.
    pub fn let_go(&self) -> Option<ThreadId> {
        self.policy().as_ref().and_then(AnyPolicy::let_go)
    }

    /// How many points the thread may pass without a decision.
    pub fn spare(&self, t: &Thread) -> u32 {
        let unfair = t.kept_waiting.get() >= super::UNFAIR || self.starved.get().is_some();
        if t.keep.get() > 0 || t.pending.get() & !t.mask.get() != 0 || self.restless.get() || unfair {
            0
        } else if table::live() == 1 {
            u32::MAX
        } else {
            self.policy().as_ref().map_or(0, |policy| policy.spare_locks(self.step.get()))
        }
    }

    /// So many locks were taken and given back at once, where that leaves nothing but their place in the trail. Most
    /// points of most runs are such.
    pub fn passed_through(&self, t: &Thread, pairs: u64) {
        let mut hash = self.trail.hash.get();
        for _ in 0..pairs {
            hash = hash.mixed(t.id, Event::Comes, Trail::takes(ObjectKind::Mutex));
            hash = hash.mixed(t.id, Event::Comes, Trail::gives(ObjectKind::Mutex));
        }
        self.trail.hash.set(hash);
        if pairs > 0 {
            self.idled.set(0);
            t.idle_calls.set(0);
        }
    }

    /// Counts the points of so many entries of a journal. A lock that is released has a second point.
    pub fn passed(&self, entries: u64, given_back: u64, is_counted: bool) {
        let first = self.step.get();
        self.step.update(|old| old + (entries + given_back));
        clock::ticks(entries + given_back);
        if is_counted && let Some(policy) = &mut *self.policy() {
            policy.passed(entries as u32);
        }
        if first >> 10 != self.step.get() >> 10 {
            crate::base::report::heartbeat(self.step.get());
        }
    }

    /// The thread has acquired a mutex without a decision.
    #[inline(always)]
    pub fn takes(&self, t: &Thread) {
        self.trail.mix(t.id, Event::Comes, Trail::takes(ObjectKind::Mutex));
        self.idled.set(0);
        t.idle_calls.set(0);
    }

    /// The thread has released a mutex without a decision.
    #[inline(always)]
    pub fn gives(&self, t: &Thread) {
        let gives = Trail::gives(ObjectKind::Mutex);
        self.trail.mix(t.id, Event::Comes, gives);
    }
}
