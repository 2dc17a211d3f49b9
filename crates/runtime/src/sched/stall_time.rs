//! Accounts for stalls: the virtual time that passes while a thread could run.

use crate::os::clock;
use core::cell::Cell;
use deadheat_wire::extension::{Extension, StallLimit};

/// A run's stalls so far, in nanoseconds. A stall is virtual time that passes while a thread could run.
pub struct StallTime {
    /// The stall time that the policy has skipped in order to end sleeps and timed waits.
    pub(super) skipped: Cell<u64>,
    /// The stall time that has passed because a thread executed operations while another could run.
    pub(super) worked: Cell<u64>,
    pub(super) limit: Cell<Option<StallLimit>>,
    /// The minimum duration of a sleep or timed wait, from [`Third::min_wait_ns`](deadheat_wire::extension::Third::min_wait_ns).
    min_wait: Cell<u64>,
    /// The virtual time from which `worked` counts towards the total stall time.
    counts_work_from: Cell<u64>,
    /// The latest deadline to which a wait was postponed because of `min_wait`.
    late_until: Cell<u64>,
    /// The value of [`clock::worked`] when the program last observed the time.
    pub(super) last_look: Cell<u64>,
    /// Whether another thread could run when the program last observed the time.
    pub(super) was_contended: Cell<bool>,
}

impl StallTime {
    pub(super) const fn new() -> StallTime {
        StallTime {
            skipped: Cell::new(0),
            worked: Cell::new(0),
            limit: Cell::new(None),
            min_wait: Cell::new(0),
            counts_work_from: Cell::new(0),
            late_until: Cell::new(0),
            last_look: Cell::new(0),
            was_contended: Cell::new(false),
        }
    }

    /// The total stall time of the run so far, in nanoseconds.
    pub fn total(&self) -> u64 {
        let counts_work = clock::now() >= self.counts_work_from.get();
        self.skipped
            .get()
            .saturating_add(if counts_work { self.worked.get() } else { 0 })
    }

    /// Applies the plan's settings from now on.
    pub fn restrict(&self, extension: &Extension) {
        let limit = extension.second.stall_limit;
        self.min_wait.set(extension.third.min_wait_ns);
        self.limit.set(limit);
        let is_exempt = limit.is_some_and(|limit| limit.fast_steps == 0);
        self.counts_work_from.set(if is_exempt {
            extension.third.overdue_ns.unwrap_or(u64::MAX)
        } else {
            0
        });
        clock::speed_up(limit.map_or(0, |limit| limit.fast_steps));
    }

    /// How much more time the policy may skip, if that is limited.
    pub(super) fn left(&self) -> Option<u64> {
        self.limit
            .get()
            .map(|limit| limit.ns.saturating_sub(self.skipped.get()))
    }

    /// The effective deadline of a wait, postponed to the plan's minimum wait. The delay is a stall; overlapping delays count once.
    pub(super) fn postponed(&self, deadline: u64) -> u64 {
        if self.min_wait.get() == 0 || deadline <= clock::now() {
            return deadline;
        }
        let from = deadline.max(self.late_until.get());
        let late = clock::after(self.min_wait.get()).min(from.saturating_add(self.left().unwrap_or(u64::MAX)));
        if late > from {
            self.skipped.update(|old| old.saturating_add(late - from));
            self.late_until.set(late);
        }
        late.max(deadline)
    }

    /// Adds stall time that has passed because a thread executed operations while another could run.
    pub(super) fn add_work(&self, passed: u64) {
        if !clock::is_fast() {
            self.worked.set(self.worked.get().saturating_add(passed));
        }
    }
}
