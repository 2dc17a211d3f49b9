//! The `search` policy: a layer over another policy that records edges and reverses them. An edge joins two conflicting operations of
//! different threads on one object; the first is its source.
//!
//! A run has two parts. It first follows a recorded prefix ([`follow`]), usually up to the source of one edge, as
//! dynamic partial order reduction does. From there the base policy decides, except that threads are paused before the
//! sources of edges ([`pause`]) so that other threads can reach the object first, as in RFF (Wolff et al., ASPLOS 2024).
//! Throughout, the run records its time slices and its edges ([`edges`]), from which later runs are made.
//!
//! The runtime reports each operation that a thread reaches and each decision that takes effect. Watched plain accesses
//! are not counted, so a schedule recorded during detection can be followed by a run that proves a race.
//!
//! Cost of an operation: one or two hash look-ups, and one binary search if threads are paused.

mod edges;
mod follow;
mod pause;
mod ranks;
mod turns;

use crate::{Cause, Enabled, Question};
use alloc::vec::Vec;
use deadheat_model::search::{Edge, Observed, Occurrence, Prefix, Reversals, Slice, SliceEnd};
use deadheat_model::{ObjectKind, Operation, ThreadId};
pub use edges::Touch;
use edges::{EdgeLog, Test};
use follow::Follower;
use pause::{Pauses, Wait};

/// The maximum number of time slices that a run records.
const MAX_SLICES: usize = 1 << 18;
/// An imaginary object that each `fork` writes and each unlock reads.
const FORKS: u64 = u64::MAX - 1;
/// The bit that turns the address of a lock into an imaginary object, which each try-lock of that lock writes and each unlock reads.
const TRIES: u64 = 1 << 63;
/// The bit that turns an address into an imaginary object, which each call of a prebuilt library with that argument writes.
const LIBRARY_CALLS: u64 = 1 << 62;

/// The operation that a thread has reached and not executed yet.
#[derive(Clone, Copy, Debug)]
struct Pending {
    touch: Touch,
    location: u64,
    /// The rank of the pause that the thread gets before this operation, if it gets one. Lower ranks resume first.
    pause: Option<u64>,
    test: Test,
    is_try_lock: bool,
}

/// One thread's position in the run: the number of its operations, and its next and last one.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    /// The number of operations that the thread has reached.
    points: u64,
    /// The number of times that the thread has yielded since its last operation.
    yields: u32,
    pending: Option<Pending>,
    /// The object of the thread's last executed operation that can be part of an edge.
    last: u64,
    /// The object of the last operation that the thread has reached. Unlike for `last`, an unlock counts too.
    previous: u64,
}

/// A summary of the scheduling points that the running thread has passed without asking the policy.
#[derive(Clone, Copy, Debug, Default)]
pub struct Passed {
    /// The number of scheduling points that were passed.
    pub points: u32,
    /// The number of passed scheduling points that are an [`Operation::Continue`].
    pub continues: u32,
    /// The number of passed operations that might have been part of an edge.
    pub touches: u32,
    /// The object of the last operation that `touches` counts.
    pub last: u64,
    /// False if the thread was alone, so that the policy would not have been asked.
    pub is_asked: bool,
}

/// A layer over a base policy that follows a recorded schedule prefix, then pauses threads to reverse the order of conflicting operations.
/// This policy records the run's time slices and its edges, the pairs of conflicting operations of different threads.
#[derive(Clone, Debug)]
pub struct Search {
    threads: Vec<Progress>,
    follower: Follower,
    pauses: Pauses,
    edges: EdgeLog,
    observed: Observed,
    running: ThreadId,
    observes: bool,
    has_fork_edges: bool,
    has_try_lock_edges: bool,
    /// The address of the lock, if the next operation is a try-lock that can be part of an edge.
    tried: Option<u64>,
    has_only_call_edges: bool,
    /// The object that the next operation accesses, if that operation is a `fork` or a call of a library.
    announced: Option<Touch>,
}

impl Search {
    /// Creates the state for a run that starts in thread `first`, follows `prefix`, and pauses threads as `reversals` says.
    pub fn new(first: ThreadId, prefix: Prefix, reversals: &Reversals) -> Search {
        Search {
            threads: Vec::new(),
            follower: Follower::new(prefix),
            pauses: Pauses::new(reversals),
            edges: EdgeLog::default(),
            observed: Observed::default(),
            running: first,
            observes: reversals.frames > 0,
            has_fork_edges: false,
            has_try_lock_edges: false,
            tried: None,
            has_only_call_edges: false,
            announced: None,
        }
    }

    /// Makes a `fork` conflict with every unlock. A test of such an edge forks while the other thread holds its lock.
    pub fn with_fork_edges(self, has_fork_edges: bool) -> Search {
        Search { has_fork_edges, ..self }
    }

    /// Notes that the running thread is about to reach a `fork`. Returns whether the `fork` can be part of an edge.
    pub fn reaches_fork(&mut self) -> bool {
        self.announced = self.has_fork_edges.then_some(Touch {
            object: FORKS,
            writes: true,
        });
        self.has_fork_edges
    }

    /// Makes a try-lock conflict with the unlocks of its lock. A test of such an edge makes the try-lock fail.
    pub fn with_try_lock_edges(self, has_try_lock_edges: bool) -> Search {
        Search {
            has_try_lock_edges,
            ..self
        }
    }

    /// Notes that the running thread is about to reach a try-lock of the lock at this address.
    pub fn reaches_try_lock(&mut self, lock: u64) {
        self.tried = self.has_try_lock_edges.then_some(lock);
    }

    /// Leaves out all edges but those between calls of the C library.
    pub fn with_only_call_edges(self, has_only_call_edges: bool) -> Search {
        Search {
            has_only_call_edges,
            ..self
        }
    }

    /// Notes that the running thread is about to reach a call that reads or writes `object`, a part of the C library's state.
    pub fn reaches_call(&mut self, object: u64, writes: bool) {
        self.announced = Some(Touch { object, writes });
    }

    /// Notes that the running thread is about to call a prebuilt library, which may change the state that `address` identifies.
    pub fn reaches_library(&mut self, address: u64) {
        let object = address | LIBRARY_CALLS;
        self.announced = (!self.has_only_call_edges).then_some(Touch { object, writes: true });
    }

    /// Whether the run departs from its base policy, and so may have to wake sleeping threads.
    pub fn intervenes(&self) -> bool {
        self.follower.has_prefix() || self.pauses.has_sources()
    }

    /// The threads that the next decision must consider; see [`crate::AnyPolicy::needs`]. `None` means all, which a pause needs because it
    /// ends when no other thread can run.
    pub(crate) fn needs(&self) -> Option<Vec<ThreadId>> {
        let next = self.follower.next_threads();
        let may_pause = |thread: ThreadId| self.ends_prefix(thread);
        let pending = |t: &Progress| t.pending.is_some_and(|pending| pending.pause.is_some());
        let pauses = self.pauses.paused().is_some()
            || next.iter().copied().any(may_pause)
            || self.pauses.has_sources() && self.threads.iter().any(pending);
        (!pauses).then_some(next)
    }

    /// Notes that the running thread has reached the operation `next`. `location` returns the hash of its stack, or `None` if it cannot be
    /// part of an edge.
    #[inline(always)]
    pub fn arrives(&mut self, next: &Operation, location: impl FnOnce() -> Option<u64>) {
        self.execute(self.running);
        if self.counts(next) {
            let t = self.progress(self.running);
            (t.points, t.yields) = (t.points + 1, 0);
            self.reach(next, location);
        }
    }

    /// Records an operation of the last live thread as the target of edges from threads that have ended. It cannot be a source of edges,
    /// since the thread cannot be paused before it.
    pub fn follows_ended(&mut self, touch: Touch, location: u64) {
        let occurrence = Occurrence {
            thread: self.running,
            point: self.progress(self.running).points,
            location,
            slice: self.observed.slices.len() as u32,
        };
        self.edges.follows(occurrence, touch);
    }

    /// Notes that the running thread frees these bytes. A thread that `is_joined` cannot use them afterwards, so it gets no edge to the
    /// `free`.
    pub fn frees(&mut self, bytes: core::ops::Range<u64>, is_joined: impl Fn(ThreadId) -> bool) {
        self.edges.freed(bytes, self.running, is_joined);
    }

    /// Notes that the running thread blocks, and will execute `next` when it resumes.
    pub fn blocks(&mut self, next: &Operation, location: impl FnOnce() -> Option<u64>) {
        self.execute(self.running);
        let last = self.progress(self.running).last;
        match Touch::of(next).filter(|_| *next != Operation::External) {
            // A contended lock: the attempt was only the beginning of the operation.
            Some(touch) if touch.object == last => self.reach(next, location),
            // The lock after a condition wait needs a location apart from the wait's.
            _ => self.reach(next, || location().map(|location| !location)),
        }
    }

    /// Notes that the running thread yields. The yields of spin loops do not count as operations, as their timing differs between run
    /// modes.
    pub fn yields(&mut self, cause: Cause) {
        self.execute(self.running);
        self.observed.yields += 1;
        let t = self.progress(self.running);
        match cause {
            Cause::Yield => (t.points, t.yields) = (t.points + 1, 1),
            _ => t.yields = t.yields.saturating_add(1),
        }
    }

    /// Whether the running thread may execute `next` without a scheduling decision; see [`crate::Policy::stays`].
    #[inline(always)]
    pub(crate) fn stays(&mut self, step: u64, next: &Operation, base: impl FnOnce() -> bool) -> bool {
        let (running, counts) = (self.running, self.counts(next));
        self.progress(running);
        let t = &self.threads[running.index()];
        let stays = if self.follower.is_active() {
            !counts || self.follower.continues(running, t.points) && !self.ends_prefix(running)
        } else {
            !self.pauses.needs_decision(step, t.pending.as_ref()) && base()
        };
        if stays {
            self.execute(running);
        }
        stays
    }

    /// The number of atomic loads that may run without asking the policy; see [`crate::AnyPolicy::spare_loads`]. `base` is the answer of
    /// the base policy. Returns `None` if pauses need to see every load.
    #[inline]
    pub(crate) fn spare_loads(&self, base: impl FnOnce() -> Option<u32>) -> Option<u32> {
        if self.follower.is_active() {
            let points = self.threads.get(self.running.index())?.points;
            return Some(self.follower.spare(self.running, points).try_into().unwrap_or(u32::MAX));
        }
        if self.pauses.watches_all() {
            return None;
        }
        base()
    }

    /// Notes that the running thread has made `count` loads without asking the policy. Returns whether the base policy must count them too.
    #[inline]
    pub(crate) fn passed_loads(&mut self, count: u32) -> bool {
        if count > 0 {
            let t = self.progress(self.running);
            (t.points, t.yields) = (t.points + u64::from(count), 0);
        }
        !self.follower.is_active()
    }

    /// Whether operations of any kind, and not only atomic loads, may run without asking the policy.
    pub(crate) fn may_pass_quietly(&self) -> bool {
        !self.has_fork_edges && !self.has_try_lock_edges && !self.has_only_call_edges && self.announced.is_none()
    }

    /// Notes scheduling points that the running thread has passed without asking the policy. Returns whether the base policy must count
    /// them.
    pub(crate) fn passed_quietly(&mut self, passed: Passed) -> bool {
        if passed.touches > 0 {
            self.progress(self.running).last = passed.last;
            self.skipped(passed.touches.into());
        }
        self.passed_loads(passed.points)
    }

    /// Counts operations that ran without being reported and did not repeat earlier ones, so that their edges are unknown.
    #[inline]
    pub fn skipped(&mut self, count: u64) {
        if self.observes {
            self.edges.skipped(count);
        }
    }

    /// Picks the next thread; `base` is the base policy.
    pub(crate) fn choose(&mut self, q: &Question<'_>, mut base: impl FnMut(&Question<'_>) -> ThreadId) -> ThreadId {
        if self.follower.is_active() {
            let at_access = q.arrival().is_some() && q.entry(q.running).is_some_and(|e| !self.counts(&e.next));
            if at_access {
                return q.running;
            }
            let threads = &self.threads;
            let progress = |thread: ThreadId| threads.get(thread.index()).map_or((0, 0), |t| (t.points, t.yields));
            match self.follower.choose(q, progress) {
                Some(thread) if self.ends_prefix(thread) => {
                    self.observed.reached = true;
                    let edge = self.follower.finish();
                    self.pause(thread, q.step, edge);
                }
                Some(thread) => return thread,
                None => {}
            }
        }
        loop {
            let Some(thread) = self.choose_beside_paused(q, &mut base) else {
                return base(q);
            };
            if q.entry(thread).is_none_or(|e| e.timeout) || !self.may_pause(thread) {
                return thread;
            }
            self.pause(thread, q.step, None);
        }
    }

    fn may_pause(&mut self, thread: ThreadId) -> bool {
        let pending = self.progress(thread).pending;
        pending.is_some_and(|pending| self.pauses.may_begin(&pending))
    }

    /// Picks the next thread, taking paused threads into account. Returns `None` if a pause has ended but its thread cannot run.
    fn choose_beside_paused(
        &mut self,
        q: &Question<'_>,
        mut base: impl FnMut(&Question<'_>) -> ThreadId,
    ) -> Option<ThreadId> {
        let Some(paused) = self.pauses.paused() else {
            return Some(base(q));
        };
        let may_run = |e: &&Enabled| !self.pauses.holds(e.thread);
        let others: Vec<Enabled> = q.enabled.iter().filter(may_run).copied().collect();
        let beside = Question { enabled: &others, ..*q };
        let at_operation = self.progress(q.running).pending.is_some();
        match self.pauses.wait(&beside, at_operation) {
            Wait::Others => Some(base(&beside)),
            Wait::Run(thread) => Some(thread),
            Wait::Over(test) => {
                if let Some(pending) = &mut self.progress(paused).pending {
                    pending.test = test;
                }
                q.entry(paused).map(|_| paused)
            }
        }
    }

    /// Notes that the decision at a scheduling point with this cause took effect: thread `to` runs next.
    pub fn resumes(&mut self, cause: Cause, to: ThreadId) {
        let from = self.running;
        if to != from || cause == Cause::Blocked {
            let t = *self.progress(from);
            self.end_slice(match cause {
                Cause::Point => SliceEnd::Preempted,
                Cause::Blocked | Cause::Ended => SliceEnd::Blocked,
                Cause::Yield | Cause::Spin => SliceEnd::Yielded(t.yields),
            });
        }
        self.running = to;
        // The runtime overrides the policy for a thread that starves.
        self.pauses.cancel(to);
        self.execute(to);
    }

    /// Ends the run, and returns the time slices and edges that it recorded.
    pub fn finish(&mut self) -> Observed {
        self.end_slice(SliceEnd::Blocked);
        let mut observed = core::mem::take(&mut self.observed);
        core::mem::take(&mut self.edges).report(&mut observed);
        observed
    }

    fn end_slice(&mut self, end: SliceEnd) {
        let (thread, until) = (self.running, self.progress(self.running).points);
        if self.observed.slices.len() < MAX_SLICES {
            self.observed.slices.push(Slice { thread, until, end });
        } else {
            self.observed.truncated = true;
        }
    }

    #[inline(always)]
    fn progress(&mut self, thread: ThreadId) -> &mut Progress {
        if self.threads.len() <= thread.index() {
            self.add_threads(thread);
        }
        &mut self.threads[thread.index()]
    }

    #[cold]
    fn add_threads(&mut self, last: ThreadId) {
        self.threads.resize(last.index() + 1, Progress::default());
    }

    #[inline(always)]
    fn counts(&self, next: &Operation) -> bool {
        !matches!(next, Operation::Access(access) if !access.kind.is_atomic())
    }

    #[inline(always)]
    fn reach(&mut self, next: &Operation, location: impl FnOnce() -> Option<u64>) {
        let (touch, tried) = match self.has_fork_edges || self.has_try_lock_edges || self.has_only_call_edges {
            true => (self.special_touch(next), self.tried.take()),
            false => (Touch::of(next).or_else(|| self.announced.take()), None),
        };
        let object = match next {
            Operation::Release(_, object) => Some(object.address),
            _ => touch.map(|touch| touch.object),
        };
        let previous = object.map(|object| core::mem::replace(&mut self.progress(self.running).previous, object));
        let Some(touch) = touch.filter(|_| self.observes) else {
            return;
        };
        let Some(location) = location() else { return };
        let is_window = match next {
            Operation::Acquire(ObjectKind::Condition | ObjectKind::Futex, _) => true,
            // All state of the kernel counts as one object.
            Operation::External => false,
            _ => touch.writes && previous == Some(touch.object),
        };
        let pause = (!self.follower.is_active())
            .then(|| self.pauses.select(location, is_window))
            .flatten();
        self.progress(self.running).pending = Some(Pending {
            touch,
            location,
            pause,
            test: Test::None,
            is_try_lock: tried == Some(touch.object),
        });
    }

    #[inline(never)]
    fn special_touch(&mut self, next: &Operation) -> Option<Touch> {
        self.announced.take().or(match next {
            _ if self.has_only_call_edges => None,
            Operation::Release(ObjectKind::Mutex | ObjectKind::RwLock | ObjectKind::SpinLock, lock) => Some(Touch {
                object: self.unlocks_of(lock.address),
                writes: false,
            }),
            _ => Touch::of(next),
        })
    }

    /// The imaginary object that the unlocks of this lock read.
    fn unlocks_of(&self, lock: u64) -> u64 {
        if self.has_fork_edges { FORKS } else { lock | TRIES }
    }

    /// Records that the thread executes the operation that it has reached, if it has a pending one.
    #[inline(always)]
    fn execute(&mut self, thread: ThreadId) {
        if self.progress(thread).pending.is_some() {
            self.execute_pending(thread);
        }
    }

    fn execute_pending(&mut self, thread: ThreadId) {
        let slice = self.observed.slices.len() as u32;
        let t = self.progress(thread);
        let Some(pending) = t.pending.take() else { return };
        t.last = pending.touch.object;
        let occurrence = Occurrence {
            thread,
            point: t.points,
            location: pending.location,
            slice,
        };
        self.pauses.executed(pending.touch, pending.location, |overtaken| {
            self.edges.reversed(overtaken)
        });
        self.edges.executed(occurrence, pending.touch, pending.test);
        if pending.is_try_lock {
            let object = self.unlocks_of(pending.touch.object);
            let touch = Touch { object, writes: true };
            self.pauses
                .executed(touch, pending.location, |overtaken| self.edges.reversed(overtaken));
            self.edges.follows(occurrence, touch);
        }
    }

    /// Whether the thread is about to execute the source of the edge at which the prefix ends.
    fn ends_prefix(&self, thread: ThreadId) -> bool {
        let Some(source) = self.follower.source().filter(|source| source.thread == thread) else {
            return false;
        };
        let t = self.threads.get(thread.index());
        t.is_some_and(|t| t.points == source.point && t.pending.is_some_and(|p| p.location == source.location))
    }

    fn pause(&mut self, thread: ThreadId, step: u64, edge: Option<Edge>) {
        if let Some(pending) = &mut self.progress(thread).pending {
            let operation = *pending;
            pending.pause = None;
            self.pauses.begin(thread, operation, step, edge);
        }
    }
}
