//! Accounts for stalls: the virtual time that passes while a thread could run.

use crate::os::clock;
use core::cell::Cell;
use deadheat_wire::extension::{Extension, StallLimit};

/// A run's stalls so far, in nanoseconds. A stall is virtual time that passes while a thread could run.
pub struct RunnableThreadDelayTracker {
    /// The virtual time that the policy has skipped, while a thread could run, in order to end sleeps and timed waits.
    pub(super) skipped: Cell<u64>,
    /// The virtual time that has passed because a thread executed operations while another could run.
    pub(super) passed_by_work: Cell<u64>,
    pub(super) limit: Cell<Option<StallLimit>>,
    /// The minimum duration of a sleep or timed wait, from [`Third::min_wait_ns`](deadheat_wire::extension::Third::min_wait_ns).
    min_wait: Cell<u64>,
    /// The virtual time from which the delay caused by executing operations, `passed_by_work`, counts towards the total.
    counts_work_from: Cell<u64>,
    /// The latest deadline to which a wait was postponed because of `min_wait`.
    latest_postponed_deadline: Cell<u64>,
    /// The virtual time that had passed by executing operations ([`clock::passed_by_work`]) when the program last observed the time.
    pub(super) work_at_last_time_read: Cell<u64>,
    /// Whether another thread could run when the program last observed the time.
    pub(super) was_contended: Cell<bool>,
}

impl RunnableThreadDelayTracker {
    pub(super) const fn new() -> RunnableThreadDelayTracker {
        RunnableThreadDelayTracker {
            skipped: Cell::new(0),
            passed_by_work: Cell::new(0),
            limit: Cell::new(None),
            min_wait: Cell::new(0),
            counts_work_from: Cell::new(0),
            latest_postponed_deadline: Cell::new(0),
            work_at_last_time_read: Cell::new(0),
            was_contended: Cell::new(false),
        }
    }

    /// The total virtual time, in nanoseconds, that has passed so far while a thread could have run.
    pub fn total_delay_ns(&self) -> u64 {
        let counts_work = clock::now() >= self.counts_work_from.get();
        self.skipped
            .get()
            .saturating_add(if counts_work { self.passed_by_work.get() } else { 0 })
    }

    /// Applies the plan's minimum wait, and its limit on the time that may pass while a thread could run, from now on.
    pub fn apply_plan_limits(&self, extension: &Extension) {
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

    /// The effective deadline of a wait, postponed to the plan's minimum wait. The delay counts as time that the policy has skipped;
    /// overlapping delays count once.
    pub(super) fn postponed(&self, deadline: u64) -> u64 {
        if self.min_wait.get() == 0 || deadline <= clock::now() {
            return deadline;
        }
        let from = deadline.max(self.latest_postponed_deadline.get());
        let late = clock::after(self.min_wait.get()).min(from.saturating_add(self.left().unwrap_or(u64::MAX)));
        if late > from {
            self.skipped.update(|old| old.saturating_add(late - from));
            self.latest_postponed_deadline.set(late);
        }
        late.max(deadline)
    }

    /// Adds virtual time that has passed because a thread executed operations while another could run.
    pub(super) fn add_work(&self, passed: u64) {
        if !clock::is_fast() {
            self.passed_by_work
                .set(self.passed_by_work.get().saturating_add(passed));
        }
    }
}
