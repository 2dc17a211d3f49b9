//! The scheduler: exactly one thread runs, the holder of the token.
//!
//! The holder alone touches scheduler state, evaluates everybody's wait condition, asks the policy and
//! hands the token over. No thread blocks in the kernel by itself: it records what it waits for and gives
//! the token up; when nothing can run, the holder waits for the world outside on everybody's behalf.
//! Cost of a scheduling point: a few instructions when the policy lets the running thread go on without a
//! look at the others (most points of most schedules), one pass over the live threads otherwise.

mod account;
mod crowd;
mod idle;
mod loads;
mod pick;
mod preemption;
mod quiet;
mod stall_time;
mod watchdog;

pub use pick::is_near;
pub use preemption::without_preemption;
pub use stall_time::clock_read;

use crate::events;
use crate::os::{clock, descriptors, signals, unmodelled};
use crate::sched::running::me;
use crate::sched::state::{POLL_EVERY, Scheduler, next_stamp, progress, scheduler};
use crate::sched::trail::{Event, Trail};
use crate::sched::{advance, early_signals, stuck, switching};
use crate::thread::table::{self, first_waiting};
use crate::thread::wait::{Outcome, Wait, granule};
use crate::thread::{NEVER, Thread};
use alloc::vec::Vec;
use deadheat_model::{Access, LockMode, ObjectKind, Operation, SiteKind, ThreadId};
use deadheat_schedule::{AnyPolicy, Cause};
use deadheat_wire::extension::Ending;

/// Scheduling points between two heartbeats.
pub const HEARTBEAT_STEPS: u64 = 1024;
/// Idle rounds per live thread before virtual time jumps although somebody could spin on.
const SPIN_ROUNDS: u64 = 64;
/// Nanoseconds of virtual time for each time that somebody idles: more than it takes, so that what is far comes, and not
/// so much that it comes before a computation's end.
const IDLE: u64 = 1_000_000;
/// Nanoseconds of real time that idle rounds wait for the outside.
const IDLE_POLL: u64 = 100_000;
/// A thread idles for good after so many yields for each that the plan's bound names: it may give the processor up by
/// number, and what it does between may be work.
const YIELDS: u64 = 20;
/// A turn lost to back edges counts as so many yields: a quarter of what the bound names, since a loop may compute.
const LOOP: u64 = 5;
/// A thread that yielded so often with a lock for which another waited polls with it, perhaps for that one, who gets it next.
const UNFAIR: u32 = 64;

/// Takes control: from now on interposers are at work. Returns the main thread's record.
/// The schedule is `fifo` until [`follow`] is called.
pub fn start(hang_yields: u64, ending: Ending) -> &'static Thread {
    bound(hang_yields, ending);
    let s = scheduler();
    *s.policy() = Some(AnyPolicy::from_plan(
        deadheat_schedule::Kind::Fifo { quantum: 0 },
        Default::default(),
    ));
    table::start()
}

/// Sets when the run counts as stuck.
pub fn bound(hang_yields: u64, ending: Ending) {
    scheduler().ending.set(ending);
    scheduler().hang.set(hang_yields.saturating_mul(YIELDS));
    crate::sched::stall::start(ending);
    advance::start();
}

/// The schedule begins here, with the only thread: nothing that it has done so far is counted or hashed.
pub fn restart(t: &Thread) {
    let s = scheduler();
    s.end_quiet_points();
    progress();
    s.step.set(0);
    s.picks.set(0);
    t.since.set(0);
    t.points.set(0);
    t.idle_calls.set(0);
    s.trail.restart();
}

/// This policy decides from now on.
/// `replayed`: a recorded schedule is followed, so descriptors are looked at whenever it is asked. Returns whether the
/// policy is a random one.
pub fn follow(policy: AnyPolicy, replayed: bool) -> bool {
    let s = scheduler();
    s.restless.set(policy.wants_timeouts() && !replayed);
    let is_random = s.restless.get() && !policy.searches();
    s.searches.set(policy.searches());
    *s.policy() = Some(policy);
    s.poll_every.set(if replayed { 1 } else { POLL_EVERY });
    is_random
}

/// Offers a scheduling point before an operation; returns when this thread may perform it.
#[inline(always)]
pub fn point(next: Operation) {
    let Some(t) = me() else { return };
    offer(t, next);
    if let Operation::Acquire(kind, object) | Operation::Release(kind, object) = next {
        events::uses_object(t, kind, object.address);
    }
}

/// [`point`] for a caller that has its thread. Returns false if another thread or a signal handler ran meanwhile.
#[inline(always)]
pub fn offer(t: &Thread, next: Operation) -> bool {
    // How many calls a Python interpreter makes depends on its caches, and a replay must not.
    if scheduler().passes_quietly(t, &next) || crate::base::python::is_interpreter(t.frame.get().pc) {
        return true;
    }
    match next {
        Operation::Continue => offer_to_continue(t),
        Operation::Atomic(access) => offer_atomic(t, access),
        _ => offer_any(t, next),
    }
}

/// The commonest points have code of their own.
#[inline(never)]
fn offer_to_continue(t: &Thread) -> bool {
    decide(t, Operation::Continue)
}

#[inline(never)]
fn offer_atomic(t: &Thread, access: Access) -> bool {
    decide(t, Operation::Atomic(access))
}

#[inline(never)]
fn offer_any(t: &Thread, next: Operation) -> bool {
    decide(t, next)
}

#[inline(always)]
fn decide(t: &Thread, next: Operation) -> bool {
    scheduler().comes(t, &next);
    let hash = scheduler().trail.hash.get();
    if matches!(next, Operation::Atomic(access) if access.kind == SiteKind::AtomicStore) {
        progress();
    }
    if signals::arrived() {
        signals::deliver(t);
    }
    let s = scheduler();
    if t.keep.get() == 0 && table::live() > 1 && !s.stays(&next) {
        t.next.set(next);
        pick::hand_over(t, Cause::Point);
        signals::deliver(t);
    }
    scheduler().grant_quiet(t);
    scheduler().trail.hash.get() == hash
}

/// The running thread is about to end the process; returns when it may.
pub fn leave_process() {
    let Some(t) = me() else { return };
    let s = scheduler();
    s.is_exiting.set(true);
    if t.keep.get() > 0 || table::live() == 1 {
        return;
    }
    s.comes(t, &Operation::End);
    t.next.set(Operation::End);
    pick::hand_over(t, Cause::Point);
    signals::deliver(t);
}

/// A thread comes to a target statement; returns when it may perform the access.
#[inline(always)]
pub fn arrive(access: Access) {
    let Some(t) = me() else { return };
    let s = scheduler();
    let next = Operation::Access(access);
    s.comes(t, &next);
    if table::live() == 1 || s.alone.get() && !signals::arrived() || !s.meets(t, &access) && s.stays(&next) {
        return;
    }
    t.next.set(next);
    pick::hand_over(t, Cause::Point);
    scheduler().alone.set(scheduler().is_alone(t));
}

/// Whether another thread stands before a target that conflicts with this access of the running one.
pub fn would_meet(access: Access) -> bool {
    me().is_some_and(|t| scheduler().meets(t, &access))
}

/// Gives the processor up, in a call that the program made.
pub fn give_way(t: &Thread) {
    yield_as(t, Cause::Yield);
}

/// A spin loop lost its turn; waits until the aligned 8 bytes around `addr` change if given. Not so where others have
/// idled for long: it may be what they wait for, and only look at a variable while it works.
pub fn yield_spin(addr: Option<u64>) {
    let Some(t) = me() else { return };
    let s = scheduler();
    match addr {
        Some(addr) if s.idled.get() < s.round() => {
            // SAFETY: the program has just read there.
            let value = unsafe { granule(addr) };
            wait(t, Wait::Spin(addr, value), Operation::Yield, NEVER);
        }
        _ => yield_as(t, Cause::Spin),
    }
}

/// Lets the other threads run although `t` has work to do, so it does not count as idle.
pub fn pass_turn(t: &Thread) {
    end_turn(t, Cause::Yield);
    t.next.set(Operation::Yield);
    pick::hand_over(t, Cause::Yield);
    signals::deliver(t);
}

#[inline]
fn end_turn(t: &Thread, cause: Cause) {
    let s = scheduler();
    s.alone.set(false);
    s.step.update(|old| old + 1);
    s.trail.mix(t.id, Event::Yields, cause as u64);
    if let Some(mut search) = s.search() {
        search.yields(cause);
    }
    clock::tick();
    t.stamp.set(next_stamp());
}

fn yield_as(t: &Thread, cause: Cause) {
    end_turn(t, cause);
    let s = scheduler();
    if t.locks
        .borrow()
        .back()
        .is_some_and(|lock| waits_for(lock.0, lock.1).is_some())
    {
        t.kept_waiting.set(t.kept_waiting.get().saturating_add(1));
    }
    advance::note(t);
    s.idles(Some(t), cause);
    t.next.set(Operation::Yield);
    if cause == Cause::Yield {
        crate::sched::stall::note(t);
        s.end_if_stalled();
    }
    pick::hand_over(t, cause);
    signals::deliver(t);
}

/// Waits; `next` is what the thread does when the wait is over.
pub fn wait(t: &Thread, wait: Wait, next: Operation, deadline: u64) -> Outcome {
    let s = scheduler();
    s.alone.set(false);
    s.step.update(|old| old + 1);
    t.since.update(|old| old + 1);
    s.trail.mix(t.id, Event::Waits, 0);
    if let Some(mut search) = s.search() {
        search.blocks(&next, || crate::sched::search::location(t, &next));
    }
    if deadline != NEVER {
        s.look_at_time(t);
    }
    t.wait.set(wait);
    t.deadline.set(s.stalls.postponed(deadline));
    events::waits(t, s.step.get());
    t.woken.set(false);
    t.ready.set(false);
    t.next.set(next);
    t.stamp.set(next_stamp());
    if s.ring.get().is_none() && stuck::in_cycle(t) {
        s.ring.set(Some((t.id, s.step.get())));
    }
    advance::note(t);
    if !matches!(wait, Wait::Spin(..)) {
        crate::sched::stall::note(t);
    }
    if early_signals::has_near_timer() {
        signals::note_handler();
    }
    if early_signals::is_on() && table::live() > 1 && wait.cancellable() {
        early_signals::expire_timer(t, wait.address());
    }
    pick::hand_over(t, Cause::Blocked);
    events::wait_ended(t, wait);
    let outcome = t.outcome.get();
    t.wait.set(Wait::None);
    t.shared.set(false);
    t.deadline.set(NEVER);
    if outcome != Outcome::Ready {
        scheduler().trail.mix(t.id, Event::Outcome, outcome as u64);
    }
    if outcome == Outcome::TimedOut {
        scheduler().look_at_time(t);
    }
    if !matches!(wait, Wait::Spin(..)) {
        progress();
    }
    signals::deliver(t);
    outcome
}

/// The first that waits for this lock.
fn waits_for(kind: ObjectKind, addr: u64) -> Option<&'static Thread> {
    first_waiting(|w| w.wait.get() == Wait::Lock(kind, addr))
}

/// `t` took a lock.
pub fn acquired(t: &Thread, kind: ObjectKind, addr: u64, mode: LockMode) {
    progress();
    t.idle_calls.set(0);
    let spot = events::lock_acquired(t, kind, addr, mode);
    t.locks.borrow_mut().push_back((kind, addr, mode, spot));
    if early_signals::is_on() {
        early_signals::in_critical_section(t, addr);
    }
}

/// `t` is about to give a lock back.
pub fn released(t: &Thread, kind: ObjectKind, addr: u64) {
    let mode = t.release(kind, addr).unwrap_or_else(|| {
        given_for_another(kind, addr);
        LockMode::Write
    });
    if t.kept_waiting.get() >= UNFAIR {
        t.kept_waiting.set(0);
        scheduler().end_quiet_points();
        scheduler().starved.set(waits_for(kind, addr).map(|w| w.id));
    }
    events::lock_released(t, kind, addr, mode);
}

/// A thread gives a lock back that it did not take: whoever did has it no more, if that is certain.
#[cold]
fn given_for_another(kind: ObjectKind, addr: u64) {
    let is_it = |l: &(ObjectKind, u64, LockMode, _)| (l.0, l.1) == (kind, addr);
    let mut holders = table::threads().filter(|w| w.locks.borrow().iter().any(is_it));
    if let (Some(holder), None) = (holders.next(), holders.next()) {
        holder.locks.borrow_mut().retain(|l| !is_it(l));
    }
}

/// The first thing a new thread does with its record: waits for its first turn.
pub fn begin(t: &Thread) {
    switching::await_turn(t);
    pick::resumed(t);
    progress();
    events::thread_started(t);
    signals::deliver(t);
}

/// The last thing a thread does: gives the token up for good. Returns without it.
pub fn end(t: &Thread) {
    let s = scheduler();
    progress();
    if table::live() == 1 {
        // The last thread of a process whose main thread left by pthread_exit.
        crate::os::ending::exit_for_last(t);
    }
    s.alone.set(false);
    s.step.update(|old| old + 1);
    s.trail.mix(t.id, Event::Ends, 0);
    events::thread_ended(t, s.step.get());
    table::all().end(t);
    let (to, _) = s.ask(t, Cause::Ended);
    s.trail.turned(t.id, s.step.get());
    s.leaving.set(Some(t.id));
    switching::give(to);
}

/// In a child process: only `t` lives on.
pub fn forked(t: &Thread) {
    let s = scheduler();
    s.end_quiet_points();
    let others: Vec<ThreadId> = table::threads().map(|o| o.id).filter(|id| *id != t.id).collect();
    for id in others {
        if let Some(other) = table::thread(id) {
            table::all().end(other);
        }
    }
    s.leaving.set(None);
    s.standing.set(0);
    s.ring.set(None);
    progress();
    s.step.set(0);
    crate::base::work::reset();
    s.start_up.take();
    t.since.set(0);
    t.points.set(0);
    s.trail.restart();
    if let Some(own) = crate::sched::policy::recorded_of_child(t.id) {
        s.searches.set(own.searches());
        *s.policy() = Some(own);
    }
}

impl Scheduler {
    /// A thread of a ring of threads that wait for one another, if there is one.
    pub fn ring(&self) -> Option<ThreadId> {
        let (first, _) = self.ring.get()?;
        if !stuck::remains(first) {
            self.ring.set(None);
        }
        self.ring.get().map(|r| r.0)
    }

    #[inline(always)]
    fn comes(&self, t: &Thread, next: &Operation) {
        self.step.update(|old| old + 1);
        self.alone.update(|old| old & matches!(next, Operation::Access(_)));
        if !matches!(next, Operation::Access(_) | Operation::Continue) {
            self.trail.mix(t.id, Event::Comes, Trail::detail(next));
        } else {
            self.plain_steps.update(|old| old + 1);
        }
        events::arrives(t, self.step.get(), next);
        if let Some(mut search) = self.search() {
            let after_ended = crate::sched::search::after_ended_thread(t, next);
            search.arrives(next, || crate::sched::search::location(t, next));
            if let Some((touch, location)) = after_ended {
                search.follows_ended(touch, location);
            }
        }
        clock::tick();
        if self.step.get().is_multiple_of(HEARTBEAT_STEPS) {
            crate::base::report::heartbeat(self.step.get());
            if self.step.get() >= self.next_look.get() {
                self.look_at_long_run();
            }
        }
    }

    /// Counts the idling of a thread, or of all that wait for an atomic variable to change; after many rounds lets time
    /// jump to what is near, after very many to what is far, or calls it a hang.
    ///
    /// It is no hang as long as a thread that could run has not idled for long by itself: whoever polls, however often,
    /// says nothing of the one that he polls for, who may compute, or was not let run (held back before a statement,
    /// say). That one has a turn first, whatever the policy says.
    fn idles(&self, t: Option<&Thread>, cause: Cause) {
        if self.idled.get() == 0 {
            self.idle_since.update(|old| old + 1);
            self.computed.set(0);
        }
        self.idled.update(|old| old + 1);
        let weight = if cause == Cause::Spin { LOOP } else { 1 };
        let own = match t {
            Some(t) if t.computes.get() => {
                self.count_anew(t);
                self.computed.update(|old| old + 1);
                t.idled.get()
            }
            Some(t) => {
                self.count_anew(t);
                t.idled.update(|old| old + weight);
                if cause == Cause::Spin {
                    t.spent.set(t.spent.get().saturating_sub(self.back_edges.get()));
                }
                t.idled.get()
            }
            None => self.idled.get(),
        };
        let round = self.round();
        if !self.idled.get().is_multiple_of(round) {
            return;
        }
        let passed = round.saturating_sub(self.computed.take()) * IDLE;
        crate::base::report::heartbeat(self.step.get());
        let has_work = self.has_work();
        for t in table::threads() {
            if matches!(t.wait.get(), Wait::Spin(..)) {
                t.wait.set(Wait::None);
            }
        }
        let (mut deadline, external) = self.outlook();
        // Somebody may look at a timer without waiting for it.
        deadline = deadline.min(crate::os::timers::descriptor_deadline());
        // Another process may write to memory that they share.
        if external || self.others.get() || unmodelled::may_run_out() {
            descriptors::poll(IDLE_POLL);
            return;
        }
        let work = crate::os::timers::work_deadline();
        if work != NEVER {
            clock::work_to(work.min(clock::now() + round * IDLE));
            return;
        }
        if own >= self.hang.get() {
            // A thread that the policy holds back may have left its loop since it last idled.
            if table::threads().any(advance::note) {
                return;
            }
            let now = clock::now();
            let ready = table::threads().filter_map(|t| {
                self.count_anew(t);
                t.enabled(now).then_some((t.idled.get(), t.id))
            });
            match ready.min() {
                Some((least, thread)) if least < self.hang.get() => self.starved.set(Some(thread)),
                _ if deadline == NEVER => stuck::hang(self.idled.get()),
                _ => clock::advance_to(deadline),
            }
        }
        if has_work && clock::is_fast() {
            return;
        }
        let before = clock::now();
        if deadline != NEVER {
            clock::advance_to(deadline.min(clock::now() + passed));
        }
        if let Some(near) = self.near_deadline() {
            self.hurry(near);
        }
        if has_work {
            self.stalls.add_work(clock::now() - before);
        }
    }

    /// So often do those who idle before somebody looks what else could be done.
    fn round(&self) -> u64 {
        SPIN_ROUNDS * table::live() as u64
    }

    /// What a thread's own counts hold is of after the last progress.
    fn count_anew(&self, t: &Thread) {
        if t.idle_since.get() != self.idle_since.get() {
            t.idled.set(0);
            t.spent.set(0);
            t.idle_since.set(self.idle_since.get());
        }
    }
}

/// A thread used so many back edges of the turns that it has: a loop idles although its thread never has a whole turn.
pub fn spent(thread: ThreadId, used: u64, turn: i64) {
    let s = scheduler();
    if used == 0 || turn == i64::MAX {
        return;
    }
    s.iterations.update(|old| old + used);
    let Some(t) = table::thread(thread) else { return };
    s.count_anew(t);
    t.spent.update(|old| old + used as i64);
    while t.spent.get() >= turn {
        t.spent.update(|old| old - turn);
        t.idled.update(|old| old + LOOP);
    }
}
