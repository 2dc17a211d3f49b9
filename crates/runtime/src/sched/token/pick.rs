//! Who runs next: lists who could, waits for the world outside as long as nobody can, asks the policy, and
//! hands the token over.

use crate::events;
use crate::os::inside::{self, Reach};
use crate::os::peer::{self, Idle};
use crate::os::{clock, descriptors, family, signals, timers, unmodelled};
use crate::sched::state::{Scheduler, scheduler};
use crate::sched::token::crowd;
use crate::sched::{long_timeouts, stuck, switching};
use crate::thread::wait::{Outcome, Wait};
use crate::thread::{NEVER, Thread, table};
use deadheat_model::{Access, Operation};
use deadheat_schedule::{Answer, AnyPolicy, Cause, Enabled, Met, Policy, Question};
use deadheat_wire::plan::Switch;
use deadheat_wire::record::{Notice, Record};

/// Nanoseconds of real time after which a program with a client looks whether that has ended.
const PEER_WAIT: u64 = 2_000_000;
/// A timed wait that has longer than this to go, in nanoseconds, is *far*: it does not run out while others can run or
/// idle. Whoever waits so long waits for work to be done, however slow the machine (a watchdog, a test that waits for a
/// result), and nobody is kept from running for so long.
const FAR: u64 = 2_000_000_000;
/// The same of a sleep, which waits for nobody.
const FAR_SLEEP: u64 = 5_000_000_000;

/// Whether a wait with this deadline can expire while other threads can run.
pub fn is_near(deadline: u64) -> bool {
    deadline.saturating_sub(clock::now()) <= FAR
}

/// Whether what a thread waits for is, seen from this moment, far.
fn is_far(t: &Thread, moment: u64) -> bool {
    let far = if t.wait.get() == Wait::Sleep { FAR_SLEEP } else { FAR };
    t.deadline.get().saturating_sub(moment) > far
}

/// Finds who runs next, gives it the token, returns with it. Callers fetch the scheduler again afterwards, since other
/// threads have used it.
pub(super) fn hand_over(t: &Thread, cause: Cause) {
    let outside = u32::from(t.waits_outside());
    crowd::WAITING_OUTSIDE.update(|old| old + outside);
    decide(t, cause);
    crowd::WAITING_OUTSIDE.update(|old| old - outside);
}

#[inline]
fn decide(t: &Thread, cause: Cause) {
    let (to, met) = scheduler().ask(t, cause);
    if let Some(met) = met {
        events::threads_met(&met, scheduler().step.get());
    }
    if to.id == t.id {
        return;
    }
    let stands = u32::from(matches!(t.next.get(), Operation::Access(_)));
    let s = scheduler();
    if cause == Cause::Point {
        s.stamp.update(|old| old + 1);
        t.stamp.set(s.stamp.get());
    }
    s.standing.update(|old| old + stands);
    s.trail.turned(t.id, s.step.get());
    switching::pass(t, to, cause);
    scheduler().standing.update(|old| old - stands);
    resumed(t);
}

/// The thread has its turn again.
pub(super) fn resumed(t: &Thread) {
    if let Some(gone) = scheduler().leaving.take().and_then(table::thread) {
        switching::await_gone(gone);
    }
    crate::base::processor::look();
    events::thread_resumed(t, scheduler().step.get());
}

impl Scheduler {
    /// Whether the policy lets the running thread go on without a look at the others.
    #[inline(always)]
    pub(super) fn stays(&self, next: &Operation) -> bool {
        let picks = self.picks.get().wrapping_add(u32::from(self.restless.get()));
        if self.restless.get() && picks.is_multiple_of(self.poll_every.get())
            || self.starved.get().is_some()
            || self.is_scripted.get()
        {
            return false;
        }
        let stays = self
            .policy()
            .as_mut()
            .is_some_and(|policy| policy.stays(self.step.get(), next));
        if stays {
            self.picks.set(picks);
        }
        stays
    }

    /// Whether another thread stands before a target whose access conflicts with this one.
    #[inline]
    pub(super) fn meets(&self, own: &Thread, access: &Access) -> bool {
        let conflicts = |t: &Thread| matches!(&t.next.get(), Operation::Access(other) if access.conflicts(other));
        self.standing.get() > 0 && table::threads().any(|t| t.id != own.id && conflicts(t))
    }

    /// Whether nobody else could run, nor can as long as this thread does no more than access memory: the others wait for
    /// what only a call of this thread brings.
    pub(super) fn is_alone(&self, own: &Thread) -> bool {
        let waits = |t: &Thread| {
            !t.waits_outside() && t.deadline.get() == NEVER && !matches!(t.wait.get(), Wait::None | Wait::Spin(..))
        };
        let outside = self.others.get() || peer::present() || unmodelled::may_run_out() || self.ring.get().is_some();
        self.enabled.borrow().len() == 1
            && !outside
            && timers::signal_deadline() == NEVER
            && table::threads().all(|t| t.id == own.id || waits(t))
    }

    /// Earliest deadline, and whether somebody waits for the outside.
    pub(super) fn outlook(&self) -> (u64, bool) {
        let mut deadline = timers::signal_deadline();
        // In real time nothing can be skipped, and a wait without an end is the program's own.
        let mut external = clock::is_real();
        let mut timer = false;
        for t in table::threads() {
            deadline = deadline.min(t.deadline.get());
            let signal = signals::may_come() || self.others.get() && signals::handled(libc::SIGCHLD);
            let polls = t.wait.get() == Wait::Descriptors;
            timer |= polls;
            let outside = t.waits_outside() && !(polls && timers::only(&*t.descriptors.borrow()));
            external |= outside || signal && matches!(t.wait.get(), Wait::Semaphore(_));
        }
        if timer {
            deadline = deadline.min(timers::descriptor_deadline());
        }
        (deadline, external)
    }

    /// Lists who could run, and, if asked, those too who only could by letting their time run out, which is not far.
    pub(super) fn list(&self, timeouts: bool) -> bool {
        self.list_from(None, clock::now(), timeouts)
    }

    /// The same at a moment to come, where time goes if one of those is picked; of all threads, or of a window.
    fn list_from(&self, window: Option<&[&'static Thread]>, moment: u64, timeouts: bool) -> bool {
        let now = clock::now();
        self.enabled.borrow_mut().clear();
        let mut any = false;
        let live = table::live_threads();
        for &t in window.unwrap_or(&live) {
            if t.enabled(now) {
                any = true;
                if let Operation::Part(part) = t.next.get() {
                    t.next.set(events::cycle_part(t, part));
                }
                self.enabled.borrow_mut().push(Enabled {
                    place: t.place(),
                    thread: t.id,
                    next: t.next.get(),
                    stamp: t.stamp.get(),
                    timeout: false,
                });
            } else if timeouts && t.timed() && !is_far(t, moment) && (self.polled.get() || !t.waits_outside()) {
                self.enabled.borrow_mut().push(Enabled {
                    place: t.place(),
                    thread: t.id,
                    next: t.next.get(),
                    stamp: t.deadline.get(),
                    timeout: true,
                });
            }
        }
        if timeouts && let Some(left) = self.time_to_take() {
            self.enabled
                .borrow_mut()
                .retain(|e| !e.timeout || e.stamp.saturating_sub(moment) <= left);
        }
        any
    }

    /// How much more time may pass before its turn, in nanoseconds, once some did: no more than a far deadline's distance
    /// altogether, and an eighth of the time that passes by itself. A loop of short sleeps is a watchdog too. The plan's stall
    /// limit applies from the start.
    fn time_to_take(&self) -> Option<u64> {
        let skipped = self.stalls.skipped.get();
        let by_itself = clock::now().saturating_sub(skipped);
        let usual = (skipped > 0).then(|| (FAR + by_itself / 8).saturating_sub(skipped));
        usual.into_iter().chain(self.stalls.left()).min()
    }

    /// Whether a thread may be held at a target until another one's wait for descriptors times out, as that of an event loop does. The
    /// policy is offered such a timeout only after a look at the descriptors.
    #[inline]
    fn may_hold_for_poller(&self, t: &Thread, cause: Cause) -> bool {
        let is_at_target = || matches!(t.next.get(), Operation::Access(_)) || self.standing.get() > 0 && cause != Cause::Point;
        let times_out_soon = |other: &Thread| other.waits_outside() && other.timed() && !is_far(other, clock::now());
        crowd::WAITING_OUTSIDE.get() > 0 && is_at_target() && table::threads().any(times_out_soon)
    }

    /// Asks the policy, waiting for the world outside as long as nobody can run.
    pub(super) fn ask(&self, t: &Thread, cause: Cause) -> (&'static Thread, Option<Met>) {
        if let Some((_, since)) = self.ring.get()
            && self.step.get().saturating_sub(since) > stuck::GRACE
            && let Some(first) = self.ring()
        {
            stuck::deadlock_of(first);
        }
        if self.step.get() >= self.next_look.get() {
            self.look_at_long_run();
        }
        clock::catch_up();
        self.picks.set(self.picks.get().wrapping_add(1));
        let due = self.picks.get().is_multiple_of(self.poll_every.get());
        let told = self.told.take();
        if told {
            family::stirred();
        }
        self.polled.set(told || due || self.may_hold_for_poller(t, cause));
        if self.polled.get() || self.others.get() && cause != Cause::Point {
            peer::stirred();
            if crowd::WAITING_OUTSIDE.get() > 0 {
                descriptors::poll(0);
            }
        }
        if due && crowd::WAITING_OUTSIDE.get() > 0 {
            descriptors::retry();
        }
        let wants = self.is_scripted.get() || self.policy().as_ref().is_some_and(AnyPolicy::wants_timeouts);
        signals::collect();
        let needed = || {
            Some(
                self.policy()
                    .as_ref()?
                    .needs()?
                    .into_iter()
                    .chain(self.starved.get())
                    .collect(),
            )
        };
        let window = crowd::window(table::all(), t.id, cause, needed);
        let mut any = self.list_from(window.as_deref(), clock::now(), wants);
        while !any {
            any = self.nobody(wants);
        }
        let question = Question {
            step: self.step.get(),
            running: t.id,
            cause,
            enabled: &*self.enabled.borrow(),
        };
        let mut answer = match &mut *self.policy() {
            Some(policy) => policy.choose(&question),
            None => Answer::run(self.enabled.borrow()[0].thread),
        };
        if let Some(starved) = self.starved.take()
            && answer.met.is_none()
            && question.entry(starved).is_some_and(|e| !e.timeout)
        {
            answer.run = starved;
        }
        if self.is_scripted.get() {
            answer.run = events::pick(&question).unwrap_or(answer.run);
        }
        let entry = question.entry(answer.run).copied().unwrap_or(self.enabled.borrow()[0]);
        if answer.diverged {
            crate::base::report::write(&Record::Diverged {
                step: self.step.get(),
                wanted: answer.run,
            });
        }
        let Some(to) = table::thread(entry.thread) else {
            stuck::lost()
        };
        if entry.timeout {
            while !family::lets_hurry(to.deadline.get()) {}
            if question.enabled.iter().all(|e| e.timeout) {
                clock::advance_to(self.outlook().0.min(to.deadline.get()));
            }
            self.stalls
                .skipped
                .update(|old| old + to.deadline.get().saturating_sub(clock::now()));
            self.hurry(to.deadline.get());
            to.outcome.set(Outcome::TimedOut);
        }
        // Where a thread gives way or waits and has the turn all the same, that is no more than one of several choices.
        let chosen = cause != Cause::Point && self.enabled.borrow().len() > 1;
        if entry.thread != t.id || entry.timeout || chosen {
            t.points
                .update(|old| old + self.step.get().saturating_sub(t.since.get()));
            t.since.set(self.step.get());
            to.since.set(self.step.get());
            self.trail.switch(Switch {
                process: family::name(),
                step: self.step.get(),
                of: t.id,
                to: entry.thread,
                timeout: entry.timeout,
                preempts: cause == Cause::Point && entry.thread != t.id,
                point: t.points.get(),
                waits: cause == Cause::Blocked,
            });
        }
        if let Some(mut search) = self.search() {
            search.resumes(cause, entry.thread);
        }
        family::runs();
        (to, answer.met)
    }

    /// Nobody can run: the outside, spinners, time, or the end. Whether `enabled` is worth asking about.
    fn nobody(&self, wants: bool) -> bool {
        family::settle();
        descriptors::poll(0);
        self.polled.set(true);
        signals::collect();
        if self.list(wants) {
            return true;
        }
        let (deadline, mut external) = self.outlook();
        let deadline = if self.only_watchdogs_wait(deadline) { NEVER } else { deadline };
        external |= unmodelled::may_wake();
        self.enabled.borrow_mut().clear();
        for t in table::threads() {
            if matches!(t.wait.get(), Wait::Spin(..)) {
                t.outcome.set(Outcome::Ready);
                self.enabled.borrow_mut().push(Enabled {
                    place: t.place(),
                    thread: t.id,
                    next: t.next.get(),
                    stamp: t.stamp.get(),
                    timeout: false,
                });
            }
        }
        if !self.enabled.borrow().is_empty() {
            let spinners = core::mem::take(&mut *self.enabled.borrow_mut());
            let before = clock::now();
            self.idles(None, Cause::Yield);
            clock::catch_up();
            if clock::is_real() && self.list(wants) {
                return true;
            }
            if clock::now() != before && !clock::is_real() {
                return self.list(wants);
            }
            *self.enabled.borrow_mut() = spinners;
            return true;
        }
        if clock::is_real() {
            return self.wait_in_real_time(deadline, wants);
        }
        if peer::present() {
            match peer::idle() {
                Idle::Look => {
                    descriptors::poll(0);
                    descriptors::retry();
                    signals::collect();
                    return self.list(wants);
                }
                Idle::Jump if deadline != NEVER => return self.jump(deadline, wants),
                Idle::Jump | Idle::Wait if external => return self.wait_outside(deadline, wants),
                Idle::Jump | Idle::Wait => {}
            }
        }
        if external && deadline != NEVER {
            let reach = self.reach();
            if reach < Reach::Outside {
                return self.wait_inside(reach, deadline, wants);
            }
        }
        if external && deadline == NEVER {
            self.end_if_idle();
        }
        if external {
            return self.wait_outside(deadline, wants);
        }
        if deadline == NEVER {
            stuck::deadlock_or_wake_up();
            return self.list(wants);
        }
        self.jump(deadline, wants)
    }

    /// One wait for descriptors, signals or the deadline, in a run whose clock is the machine's.
    fn wait_in_real_time(&self, deadline: u64, wants: bool) -> bool {
        clock::catch_up();
        let left = if deadline == NEVER {
            NEVER
        } else {
            deadline.saturating_sub(clock::now()).max(1)
        };
        // An unseen thread or another process may write to memory that a thread waits on.
        descriptors::poll(if unmodelled::may_wake() {
            left.min(PEER_WAIT)
        } else {
            left
        });
        clock::catch_up();
        signals::collect();
        self.list(wants)
    }

    /// Time goes to the earliest deadline.
    fn jump(&self, deadline: u64, wants: bool) -> bool {
        self.end_if_stalled();
        // A watchdog's signal shall not hide what it was there for.
        if deadline == timers::signal_deadline()
            && let Some(first) = self.ring()
        {
            stuck::deadlock_of(first);
        }
        if !family::lets_pass(deadline) {
            descriptors::retry();
            if self.list(wants) {
                self.all_that_came();
            }
            return self.list(wants);
        }
        if deadline == timers::signal_deadline() || deadline == timers::descriptor_deadline() {
            self.before_alarm(deadline);
            clock::advance_to(deadline);
            descriptors::poll(0);
            signals::collect();
            return self.list(wants);
        }
        if self.is_closed() && long_timeouts::ends_run(deadline) {
            stuck::deadlock_or_wake_up();
            return self.list(wants);
        }
        // Nobody's time runs out long before its turn.
        self.list_from(None, deadline, true);
        true
    }

    /// The earliest deadline that is not far.
    pub(super) fn near_deadline(&self) -> Option<u64> {
        let now = clock::now();
        let near = table::threads().filter(|t| !is_far(t, now)).map(|t| t.deadline.get());
        let timer = timers::signal_deadline().min(timers::descriptor_deadline());
        near.chain((timer <= now.saturating_add(FAR)).then_some(timer)).min()
    }

    /// Time goes to a moment before its turn: others could run, or idle and may wait for work. That brings no far
    /// deadline nearer.
    pub(crate) fn hurry(&self, moment: u64) {
        let now = clock::now();
        let passes = moment.saturating_sub(now);
        for t in table::threads() {
            if t.timed() && is_far(t, now) {
                t.deadline.set(t.deadline.get().saturating_add(passes).min(NEVER - 1));
            }
        }
        clock::hurry(moment, FAR);
    }

    /// What may wake those who wait for more than this process's threads.
    pub(super) fn reach(&self) -> Reach {
        if unmodelled::may_run_out() || peer::present() {
            return Reach::Outside;
        }
        let waits = table::threads().filter(|t| t.waits_outside());
        let reach = waits.map(|t| match t.wait.get() {
            Wait::Descriptors | Wait::SignalSet(_) => inside::reach(&*t.descriptors.borrow()),
            // Of this process's timers, its children, others of the run.
            Wait::Signal => Reach::Run,
            _ => Reach::Outside,
        });
        reach.max().unwrap_or(Reach::Run)
    }

    /// Time goes to the earliest deadline, unless something is on its way inside the kernel and comes first.
    fn wait_inside(&self, reach: Reach, deadline: u64, wants: bool) -> bool {
        let wait = inside::on_its_way(reach).min(deadline.saturating_sub(clock::now()));
        if wait > 0 {
            descriptors::poll(wait);
            signals::collect();
            if self.list(wants) {
                self.depends_on_time();
                return true;
            }
        }
        self.jump(deadline, wants)
    }

    /// Something came from other processes of the run: so does what they do yet before they rest.
    fn all_that_came(&self) {
        if self.others.get() {
            family::come_to_rest();
            descriptors::poll(0);
        }
    }

    /// The run hung on how fast something outside was.
    pub fn depends_on_time(&self) {
        if !self.waited_outside.replace(true) {
            let reason = "a thread waited for the world outside the process".into();
            crate::base::report::write(&Record::Notice(Notice::NotReplayable { reason }));
        }
    }

    /// One real wait for descriptors, signals or the nearest deadline.
    fn wait_outside(&self, deadline: u64, wants: bool) -> bool {
        crate::base::report::heartbeat(self.step.get());
        // Waiting for a client or a child, with nobody waiting for time, makes no difference to the schedule.
        let inside = |s: &Self| s.reach() < Reach::Outside && !family::has_foreign();
        let harmless = deadline == NEVER && (peer::present() || inside(self));
        if !harmless {
            self.depends_on_time();
        }
        let mut left = if deadline == NEVER {
            NEVER
        } else {
            deadline.saturating_sub(clock::now()).max(1)
        };
        if peer::present() || unmodelled::may_wake() {
            // The client's end is told in the record file, not by a descriptor; an unseen thread writes to memory.
            left = left.min(PEER_WAIT);
        }
        family::waits_outside(deadline);
        // Others run on although the time is over.
        let overdue = family::is_overdue(deadline);
        if overdue {
            left = PEER_WAIT;
        }
        let before = clock::real_time();
        if left == NEVER {
            descriptors::poll(super::idle::LONG_WAIT);
            signals::collect();
        }
        if left != NEVER || !self.list(false) {
            if left > super::idle::LONG_WAIT {
                stuck::snapshot();
            }
            descriptors::poll(left);
        }
        let passed = clock::real_time().saturating_sub(before);
        peer::stirred();
        self.all_that_came();
        if harmless {
            // Nobody waits for time.
        } else if overdue || left != NEVER && passed >= left && clock::now().saturating_add(left) >= deadline {
            if family::lets_time_out() {
                clock::advance_to(deadline);
            }
        } else {
            clock::advance_to(clock::now().saturating_add(passed.min(left.saturating_sub(1))));
        }
        signals::collect();
        self.list(wants)
    }
}
