//! The `search` policy: a layer over another policy that records edges and reverses them. An edge joins two conflicting operations of
//! different threads on one object; the first is its source.
//!
//! A run has two parts. It first follows a recorded prefix ([`follow`]), usually up to the source of one edge, as
//! dynamic partial order reduction does. From there the base policy decides, except that threads are paused before the
//! sources of edges ([`pause`]) so that other threads can reach the object first, as in RFF (Wolff et al., ASPLOS 2024).
//! Throughout, the run records its time slices and its edges ([`edges`]), from which later runs are made.
//!
//! The runtime reports each operation that a thread reaches and each decision that takes effect. A schedule is recorded by each thread's
//! count of synchronisation operations. Instrumented non-atomic accesses and loop back edges are not counted, so a run that proves a race
//! can follow a schedule recorded during detection, although its code and its scheduling points differ.
//!
//! Cost of an operation: one or two hash look-ups, and one binary search if threads are paused.

mod edges;
mod follow;
mod pause;
mod ranks;
mod turns;

use crate::{Cause, Enabled, Question};
use alloc::vec::Vec;
use deadheat_model::search::{
    Observed, Prefix, Reversals, ScheduleTimeSlice, SyncConflictEdge, SyncOperationInstance, TimeSliceEndReason,
};
use deadheat_model::{ObjectKind, Operation, ThreadId};
pub use edges::Touch;
use edges::{ConflictEdgeRecorder, PauseOutcome};
use follow::SchedulePrefixReplayer;
use pause::{PauseDecision, ThreadPauseController};

/// The maximum number of time slices that a run records.
const MAX_RECORDED_TIME_SLICES: usize = 1 << 18;
/// The address of a pseudo-object that each `fork` writes and each unlock reads, so that the two count as conflicting operations.
const FORK_PSEUDO_OBJECT: u64 = u64::MAX - 1;
/// The bit that turns a lock's address into that of a pseudo-object. Each try-lock of that lock writes the pseudo-object and each unlock
/// reads it, so that the two count as conflicting operations.
const TRY_LOCK_PSEUDO_OBJECT_BIT: u64 = 1 << 63;
/// The bit that turns an address into that of a pseudo-object. Each call of a prebuilt library with that address as its argument writes the
/// pseudo-object, so that such calls conflict with each other.
const LIBRARY_PSEUDO_OBJECT_BIT: u64 = 1 << 62;

/// The operation that a thread has reached and not executed yet.
#[derive(Clone, Copy, Debug)]
struct PendingOperation {
    access: Touch,
    location: u64,
    /// The rank of the pause before this operation, if the thread is to be paused here. Of several paused threads, the one with the lowest
    /// rank resumes first.
    pause_rank: Option<u64>,
    pause_outcome: PauseOutcome,
    is_try_lock: bool,
}

/// One thread's position in the run: the number of its operations, and its next and last one.
#[derive(Clone, Copy, Debug, Default)]
struct ThreadRunPosition {
    /// The number of operations that the thread has reached.
    points: u64,
    /// The number of times that the thread has yielded since its last operation.
    yields: u32,
    pending: Option<PendingOperation>,
    /// The object of the thread's last executed operation that can conflict with another thread's. Unlocks normally do not count.
    last_executed_object: u64,
    /// The object of the last operation that the thread has reached. Unlike for `last`, an unlock counts too.
    last_reached_object: u64,
}

/// A summary of the scheduling points that the running thread has passed without asking the policy.
#[derive(Clone, Copy, Debug, Default)]
pub struct Passed {
    /// The number of scheduling points that were passed.
    pub points: u32,
    /// The number of passed scheduling points that are an [`Operation::Continue`].
    pub continues: u32,
    /// The number of passed operations that accessed an object, and so might have conflicted with another thread's operation.
    pub object_accesses: u32,
    /// The object of the last operation that `object_accesses` counts.
    pub last_object: u64,
    /// Whether the policy would have been asked at these scheduling points. False if the thread was the only one.
    pub is_asked: bool,
}

/// A layer over a base policy that follows a recorded schedule prefix, then pauses threads to reverse the order of conflicting operations.
/// This policy records the run's time slices and its edges, the pairs of conflicting operations of different threads.
#[derive(Clone, Debug)]
pub struct Search {
    threads: Vec<ThreadRunPosition>,
    follower: SchedulePrefixReplayer,
    pauses: ThreadPauseController,
    edges: ConflictEdgeRecorder,
    observed: Observed,
    running: ThreadId,
    records_edges: bool,
    has_fork_edges: bool,
    has_try_lock_edges: bool,
    /// The address of the lock, if the next operation is a try-lock and try-locks count as conflicting with unlocks.
    next_try_lock: Option<u64>,
    has_only_call_edges: bool,
    /// The object that the next operation accesses, if that operation is a `fork` or a call of a library.
    announced_access: Option<Touch>,
}

impl Search {
    /// Creates the policy's state for a run that starts in thread `first`, replays the recorded schedule `prefix`, and then pauses threads
    /// at the code locations in `reversals` to reverse the order of conflicting operations.
    pub fn new(first: ThreadId, prefix: Prefix, reversals: &Reversals) -> Search {
        Search {
            threads: Vec::new(),
            follower: SchedulePrefixReplayer::new(prefix),
            pauses: ThreadPauseController::new(reversals),
            edges: ConflictEdgeRecorder::default(),
            observed: Observed::default(),
            running: first,
            records_edges: reversals.frames > 0,
            has_fork_edges: false,
            has_try_lock_edges: false,
            next_try_lock: None,
            has_only_call_edges: false,
            announced_access: None,
        }
    }

    /// Makes a `fork` conflict with every unlock. A run that reverses the order of the two forks while the other thread still holds its
    /// lock.
    pub fn with_fork_unlock_conflicts(self, has_fork_edges: bool) -> Search {
        Search { has_fork_edges, ..self }
    }

    /// Notes that the running thread is about to reach a `fork`. Returns whether this run treats a `fork` as conflicting with unlocks.
    pub fn before_fork(&mut self) -> bool {
        self.announced_access = self.has_fork_edges.then_some(Touch {
            object: FORK_PSEUDO_OBJECT,
            writes: true,
        });
        self.has_fork_edges
    }

    /// Makes a try-lock conflict with the unlocks of its lock. A run that reverses the order of the two makes the try-lock fail.
    pub fn with_try_lock_conflicts(self, has_try_lock_edges: bool) -> Search {
        Search {
            has_try_lock_edges,
            ..self
        }
    }

    /// Notes that the running thread is about to reach a try-lock of the lock at this address.
    pub fn before_try_lock(&mut self, lock: u64) {
        self.next_try_lock = self.has_try_lock_edges.then_some(lock);
    }

    /// Restricts the search to conflicts between calls of the C library, and ignores all other conflicting operations.
    pub fn with_only_libc_call_conflicts(self, has_only_call_edges: bool) -> Search {
        Search {
            has_only_call_edges,
            ..self
        }
    }

    /// Notes that the running thread is about to reach a call that reads or writes `object`, a part of the C library's state.
    pub fn before_libc_call(&mut self, object: u64, writes: bool) {
        self.announced_access = Some(Touch { object, writes });
    }

    /// Notes that the running thread is about to call a prebuilt library, which may change the state that `address` identifies.
    pub fn before_prebuilt_library_call(&mut self, address: u64) {
        let object = address | LIBRARY_PSEUDO_OBJECT_BIT;
        self.announced_access = (!self.has_only_call_edges).then_some(Touch { object, writes: true });
    }

    /// Whether this run replays a schedule prefix or pauses threads, instead of only following its base policy. Such a run may have to wake
    /// sleeping threads.
    pub fn intervenes(&self) -> bool {
        self.follower.has_schedule_prefix() || self.pauses.can_pause_threads()
    }

    /// The threads that the next decision must consider; see [`crate::AnyPolicy::needs`]. `None` means all, which a pause needs because it
    /// ends when no other thread can run.
    pub(crate) fn needs(&self) -> Option<Vec<ThreadId>> {
        let next = self.follower.threads_of_upcoming_slices();
        let may_pause = |thread: ThreadId| self.is_at_end_of_prefix(thread);
        let pending = |t: &ThreadRunPosition| t.pending.is_some_and(|pending| pending.pause_rank.is_some());
        let pauses = self.pauses.next_thread_to_resume().is_some()
            || next.iter().copied().any(may_pause)
            || self.pauses.can_pause_threads() && self.threads.iter().any(pending);
        (!pauses).then_some(next)
    }

    /// Notes that the running thread has reached the operation `next`. `location` returns the hash of the thread's call stack, or `None` if
    /// the operation's conflicts with other threads are not to be recorded.
    #[inline(always)]
    pub fn arrives(&mut self, next: &Operation, location: impl FnOnce() -> Option<u64>) {
        self.record_execution_if_pending(self.running);
        if self.is_counted_in_schedule(next) {
            let t = self.thread_position_mut(self.running);
            (t.points, t.yields) = (t.points + 1, 0);
            self.set_pending_operation(next, location);
        }
    }

    /// Records an operation of the last live thread as the second one of edges (pairs of conflicting operations) that begin in threads that
    /// have ended. It cannot be the first operation of an edge, since the thread cannot be paused before it.
    pub fn follows_ended(&mut self, touch: Touch, location: u64) {
        let occurrence = SyncOperationInstance {
            thread: self.running,
            point: self.thread_position_mut(self.running).points,
            location,
            slice: self.observed.slices.len() as u32,
        };
        self.edges.record_as_edge_target_only(occurrence, touch);
    }

    /// Notes that the running thread frees these bytes, which conflicts with other threads' earlier operations on them. A thread that
    /// `is_joined` cannot use the bytes afterwards, so no conflict is recorded for it.
    pub fn on_memory_freed(&mut self, bytes: core::ops::Range<u64>, is_joined: impl Fn(ThreadId) -> bool) {
        self.edges.record_free(bytes, self.running, is_joined);
    }

    /// Notes that the running thread blocks, and will execute `next` when it resumes.
    pub fn blocks(&mut self, next: &Operation, location: impl FnOnce() -> Option<u64>) {
        self.record_execution_if_pending(self.running);
        let last = self.thread_position_mut(self.running).last_executed_object;
        match Touch::of_operation(next).filter(|_| *next != Operation::External) {
            // A contended lock: the attempt was only the beginning of the operation.
            Some(touch) if touch.object == last => self.set_pending_operation(next, location),
            // The lock after a condition wait needs a location apart from the wait's.
            _ => self.set_pending_operation(next, || location().map(|location| !location)),
        }
    }

    /// Notes that the running thread yields. The yields of spin loops do not count as operations, as their timing differs between run
    /// modes.
    pub fn yields(&mut self, cause: Cause) {
        self.record_execution_if_pending(self.running);
        self.observed.yields += 1;
        let t = self.thread_position_mut(self.running);
        match cause {
            Cause::Yield => (t.points, t.yields) = (t.points + 1, 1),
            _ => t.yields = t.yields.saturating_add(1),
        }
    }

    /// Whether the running thread may execute `next` without a scheduling decision; see [`crate::Policy::stays`].
    #[inline(always)]
    pub(crate) fn stays(&mut self, step: u64, next: &Operation, base: impl FnOnce() -> bool) -> bool {
        let (running, counts) = (self.running, self.is_counted_in_schedule(next));
        self.thread_position_mut(running);
        let t = &self.threads[running.index()];
        let stays = if self.follower.is_replaying_prefix() {
            !counts || self.follower.current_slice_allows(running, t.points) && !self.is_at_end_of_prefix(running)
        } else {
            !self.pauses.may_begin_or_end_pause(step, t.pending.as_ref()) && base()
        };
        if stays {
            self.record_execution_if_pending(running);
        }
        stays
    }

    /// The number of atomic loads that may run without asking the policy; see [`crate::AnyPolicy::spare_loads`]. `base` is the answer of
    /// the base policy. Returns `None` if pauses need to see every load.
    #[inline]
    pub(crate) fn spare_loads(&self, base: impl FnOnce() -> Option<u32>) -> Option<u32> {
        if self.follower.is_replaying_prefix() {
            let points = self.threads.get(self.running.index())?.points;
            return Some(
                self.follower
                    .operations_left_in_slice(self.running, points)
                    .try_into()
                    .unwrap_or(u32::MAX),
            );
        }
        if self.pauses.needs_every_operation() {
            return None;
        }
        base()
    }

    /// Notes that the running thread has made `count` loads without asking the policy. Returns whether the base policy must count them too.
    #[inline]
    pub(crate) fn passed_loads(&mut self, count: u32) -> bool {
        if count > 0 {
            let t = self.thread_position_mut(self.running);
            (t.points, t.yields) = (t.points + u64::from(count), 0);
        }
        !self.follower.is_replaying_prefix()
    }

    /// Whether operations of any kind, and not only atomic loads, may run without asking the policy.
    pub(crate) fn may_pass_quietly(&self) -> bool {
        !self.has_fork_edges && !self.has_try_lock_edges && !self.has_only_call_edges && self.announced_access.is_none()
    }

    /// Notes scheduling points that the running thread has passed without asking the policy. Returns whether the base policy must count
    /// them.
    pub(crate) fn passed_quietly(&mut self, passed: Passed) -> bool {
        if passed.object_accesses > 0 {
            self.thread_position_mut(self.running).last_executed_object = passed.last_object;
            self.count_unreported_operations(passed.object_accesses.into());
        }
        self.passed_loads(passed.points)
    }

    /// Counts operations that the runtime executed without reporting them and that did not repeat earlier ones, so that their conflicts
    /// with other threads are unknown.
    #[inline]
    pub fn count_unreported_operations(&mut self, count: u64) {
        if self.records_edges {
            self.edges.count_unreported_operations(count);
        }
    }

    /// Picks the next thread; `base` is the base policy.
    pub(crate) fn choose(&mut self, q: &Question<'_>, mut base: impl FnMut(&Question<'_>) -> ThreadId) -> ThreadId {
        if self.follower.is_replaying_prefix() {
            let at_access = q.arrival().is_some()
                && q.entry(q.running)
                    .is_some_and(|e| !self.is_counted_in_schedule(&e.next));
            if at_access {
                return q.running;
            }
            let threads = &self.threads;
            let progress = |thread: ThreadId| threads.get(thread.index()).map_or((0, 0), |t| (t.points, t.yields));
            match self.follower.choose_next_thread(q, progress) {
                Some(thread) if self.is_at_end_of_prefix(thread) => {
                    self.observed.reached = true;
                    let edge = self.follower.finish_replay();
                    self.pause_thread(thread, q.step, edge);
                }
                Some(thread) => return thread,
                None => {}
            }
        }
        loop {
            let Some(thread) = self.choose_thread_during_pauses(q, &mut base) else {
                return base(q);
            };
            if q.entry(thread).is_none_or(|e| e.timeout) || !self.should_pause_thread(thread) {
                return thread;
            }
            self.pause_thread(thread, q.step, None);
        }
    }

    fn should_pause_thread(&mut self, thread: ThreadId) -> bool {
        let pending = self.thread_position_mut(thread).pending;
        pending.is_some_and(|pending| self.pauses.should_begin_pause(&pending))
    }

    /// Picks the next thread, taking paused threads into account. Returns `None` if a pause has ended but its thread cannot run.
    fn choose_thread_during_pauses(
        &mut self,
        q: &Question<'_>,
        mut base: impl FnMut(&Question<'_>) -> ThreadId,
    ) -> Option<ThreadId> {
        let Some(paused) = self.pauses.next_thread_to_resume() else {
            return Some(base(q));
        };
        let may_run = |e: &&Enabled| !self.pauses.is_thread_paused(e.thread);
        let others: Vec<Enabled> = q.enabled.iter().filter(may_run).copied().collect();
        let beside = Question { enabled: &others, ..*q };
        let at_operation = self.thread_position_mut(q.running).pending.is_some();
        match self.pauses.continue_or_end_next_pause(&beside, at_operation) {
            PauseDecision::Others => Some(base(&beside)),
            PauseDecision::Run(thread) => Some(thread),
            PauseDecision::Over(test) => {
                if let Some(pending) = &mut self.thread_position_mut(paused).pending {
                    pending.pause_outcome = test;
                }
                q.entry(paused).map(|_| paused)
            }
        }
    }

    /// Notes that the decision at a scheduling point with this cause took effect: thread `to` runs next.
    pub fn resumes(&mut self, cause: Cause, to: ThreadId) {
        let from = self.running;
        if to != from || cause == Cause::Blocked {
            let t = *self.thread_position_mut(from);
            self.end_time_slice(match cause {
                Cause::Point => TimeSliceEndReason::Preempted,
                Cause::Blocked | Cause::Ended => TimeSliceEndReason::Blocked,
                Cause::Yield | Cause::Spin => TimeSliceEndReason::Yielded(t.yields),
            });
        }
        self.running = to;
        // The runtime overrides the policy for a thread that starves.
        self.pauses.cancel_pause(to);
        self.record_execution_if_pending(to);
    }

    /// Ends the run, and returns what it recorded: its time slices, and its edges (pairs of conflicting operations of different threads).
    pub fn finish_recording(&mut self) -> Observed {
        self.end_time_slice(TimeSliceEndReason::Blocked);
        let mut observed = core::mem::take(&mut self.observed);
        core::mem::take(&mut self.edges).move_results_into(&mut observed);
        observed
    }

    fn end_time_slice(&mut self, end: TimeSliceEndReason) {
        let (thread, until) = (self.running, self.thread_position_mut(self.running).points);
        if self.observed.slices.len() < MAX_RECORDED_TIME_SLICES {
            self.observed.slices.push(ScheduleTimeSlice { thread, until, end });
        } else {
            self.observed.truncated = true;
        }
    }

    #[inline(always)]
    fn thread_position_mut(&mut self, thread: ThreadId) -> &mut ThreadRunPosition {
        if self.threads.len() <= thread.index() {
            self.grow_thread_table(thread);
        }
        &mut self.threads[thread.index()]
    }

    #[cold]
    fn grow_thread_table(&mut self, last: ThreadId) {
        self.threads.resize(last.index() + 1, ThreadRunPosition::default());
    }

    #[inline(always)]
    fn is_counted_in_schedule(&self, next: &Operation) -> bool {
        !matches!(next, Operation::Access(access) if !access.kind.is_atomic())
    }

    #[inline(always)]
    fn set_pending_operation(&mut self, next: &Operation, location: impl FnOnce() -> Option<u64>) {
        let (touch, tried) = match self.has_fork_edges || self.has_try_lock_edges || self.has_only_call_edges {
            true => (self.access_with_custom_conflicts(next), self.next_try_lock.take()),
            false => (Touch::of_operation(next).or_else(|| self.announced_access.take()), None),
        };
        let object = match next {
            Operation::Release(_, object) => Some(object.address),
            _ => touch.map(|touch| touch.object),
        };
        let previous = object
            .map(|object| core::mem::replace(&mut self.thread_position_mut(self.running).last_reached_object, object));
        let Some(touch) = touch.filter(|_| self.records_edges) else {
            return;
        };
        let Some(location) = location() else { return };
        let is_window = match next {
            Operation::Acquire(ObjectKind::Condition | ObjectKind::Futex, _) => true,
            // All state of the kernel counts as one object.
            Operation::External => false,
            _ => touch.writes && previous == Some(touch.object),
        };
        let pause = (!self.follower.is_replaying_prefix())
            .then(|| self.pauses.resume_order_if_pausing(location, is_window))
            .flatten();
        self.thread_position_mut(self.running).pending = Some(PendingOperation {
            access: touch,
            location,
            pause_rank: pause,
            pause_outcome: PauseOutcome::None,
            is_try_lock: tried == Some(touch.object),
        });
    }

    #[inline(never)]
    fn access_with_custom_conflicts(&mut self, next: &Operation) -> Option<Touch> {
        self.announced_access.take().or(match next {
            _ if self.has_only_call_edges => None,
            Operation::Release(ObjectKind::Mutex | ObjectKind::RwLock | ObjectKind::SpinLock, lock) => Some(Touch {
                object: self.pseudo_object_of_unlock(lock.address),
                writes: false,
            }),
            _ => Touch::of_operation(next),
        })
    }

    /// The address of the pseudo-object that unlocks of this lock read, so that they conflict with a `fork` or a try-lock, which writes it.
    fn pseudo_object_of_unlock(&self, lock: u64) -> u64 {
        if self.has_fork_edges {
            FORK_PSEUDO_OBJECT
        } else {
            lock | TRY_LOCK_PSEUDO_OBJECT_BIT
        }
    }

    /// Records that the thread executes the operation that it has reached, if it has a pending one.
    #[inline(always)]
    fn record_execution_if_pending(&mut self, thread: ThreadId) {
        if self.thread_position_mut(thread).pending.is_some() {
            self.record_pending_as_executed(thread);
        }
    }

    fn record_pending_as_executed(&mut self, thread: ThreadId) {
        let slice = self.observed.slices.len() as u32;
        let t = self.thread_position_mut(thread);
        let Some(pending) = t.pending.take() else { return };
        t.last_executed_object = pending.access.object;
        let occurrence = SyncOperationInstance {
            thread,
            point: t.points,
            location: pending.location,
            slice,
        };
        self.pauses
            .on_operation_executed(pending.access, pending.location, |overtaken| {
                self.edges.record_order_reversal(overtaken)
            });
        self.edges
            .record_operation(occurrence, pending.access, pending.pause_outcome);
        if pending.is_try_lock {
            let object = self.pseudo_object_of_unlock(pending.access.object);
            let touch = Touch { object, writes: true };
            self.pauses.on_operation_executed(touch, pending.location, |overtaken| {
                self.edges.record_order_reversal(overtaken)
            });
            self.edges.record_as_edge_target_only(occurrence, touch);
        }
    }

    /// Whether the thread is about to execute the operation at which the replayed schedule prefix ends: the first of the two conflicting
    /// operations whose order the run reverses.
    fn is_at_end_of_prefix(&self, thread: ThreadId) -> bool {
        let Some(source) = self
            .follower
            .operation_ending_prefix()
            .filter(|source| source.thread == thread)
        else {
            return false;
        };
        let t = self.threads.get(thread.index());
        t.is_some_and(|t| t.points == source.point && t.pending.is_some_and(|p| p.location == source.location))
    }

    fn pause_thread(&mut self, thread: ThreadId, step: u64, edge: Option<SyncConflictEdge>) {
        if let Some(pending) = &mut self.thread_position_mut(thread).pending {
            let operation = *pending;
            pending.pause_rank = None;
            self.pauses.begin_pause(thread, operation, step, edge);
        }
    }
}
