//! Other processes of the run (children, parents, what they started), and how time is kept from running away from them.
//!
//! Each process has a virtual clock of its own that jumps when its threads all wait for time. A process beside it may
//! compute meanwhile, which takes real time: a parent that polls its child in a loop of sleeps, and gives up after five
//! seconds, would find that it hangs. So before time passes here, what runs elsewhere comes to rest. Processes under
//! control say in the record file's header until when they have nothing to do, on a common time line: who is next goes
//! first, and two that sleep need no real time. Others are looked at in the kernel's tables; while one sleeps by the
//! real clock, time passes no faster here.
//!
//! A process that comes back from its rest is as late as those that it rested beside: a parent finds that as much time has
//! passed as its child slept. While it rests it can be woken by what it waits for, so that others see it run before they
//! let time pass.
//!
//! Before a process looks at what others have done, they come to rest too: what it finds then depends on what they do, not on
//! how fast they are. Of two that want to look, the one that began first goes first.
//!
//! One that does not come to rest (it computes for long, or polls) is waited for [`PATIENCE`] times as long as time is to
//! pass, and [`LEAST_PATIENCE`] at least, as long as the process has more than its due of [`EXTRA`]; then the clock keeps
//! pace with real time, as it would without control. That is noted, since the run may not repeat then.
//!
//! The header also says how each process came about, and so what its name is in plans: who makes one counts those that it
//! has made, and who starts a program leaves the name where the program looks for it ([`entries`]).
//!
//! Cost: nothing in a run of one process; else two or three small files for each task elsewhere each time that time
//! passes.

mod entries;
mod looking;

pub use entries::{born, ended, forked, made, name, started};

use crate::base::held::Shared;
use crate::base::report;
use crate::base::sys::getpid;
use crate::base::sys::sys;
use crate::os::rest::{self, Rest};
use crate::os::{clock, descriptors};
use crate::sched::state::scheduler;
use crate::thread::NEVER;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::Cell;
use core::sync::atomic::Ordering::*;
use deadheat_wire::channel::{ADOPTED_AT, PARENT_AT, PROCESSES_AT, TIME_AT};
use deadheat_wire::record::{Notice, Record, Started};
use entries::{FOREIGN, IDLE, LOOKS_AROUND, OUTSIDE, RUNS, SETTLES, entry_of, others, process, unborn};
use looking::look;

/// A process that runs is waited for so many times as long as time is to pass.
const PATIENCE: u64 = 16;
/// And at least for so long, nanoseconds: a program takes a while to begin, however short the sleep.
const LEAST_PATIENCE: u64 = 100_000_000;
/// But no more than so many nanoseconds of real time beyond that time, over the whole life of this process.
const EXTRA: u64 = 5_000_000_000;
/// Looks that only give the processor up; later ones sleep between, longer and longer.
const QUICK_LOOKS: u32 = 4;
/// First and longest sleep between looks, nanoseconds.
const NAP: u64 = 30_000;
/// See above.
const LONGEST_NAP: u64 = 1_000_000;
/// Before a look, others are waited for no longer than this, nanoseconds of real time: halved, down to the second, each
/// time that they did not come to rest, else doubled.
const LOOK_PATIENCE: u64 = 1_000_000_000;
/// See above.
const LEAST_LOOK_PATIENCE: u64 = 500_000;
/// Among more processes nobody waits for all others before a look: the cost for all is that of their pairs.
const MOST_SETTLING: u32 = 32;
/// A wait for others to come to rest.
struct Waiting {
    /// Number of our entry, if there was one left.
    own: Cell<Option<usize>>,
    /// What we say there.
    said: Cell<u32>,
    /// The deadline that it is about.
    deadline: Cell<u64>,
    /// The machine's clock, this process's and the common time when it began, and how long it is to be.
    begun: Cell<u64>,
    own_time: Cell<u64>,
    common: Cell<u64>,
    span: Cell<u64>,
    looks: Cell<u32>,
    /// What is left of [`EXTRA`].
    extra: Cell<u64>,
    impatient: Cell<bool>,
    /// Others may do something since this process looked last.
    stirred: Cell<bool>,
    /// There were none, and this process has made none since.
    nobody: Cell<bool>,
    look_patience: Cell<u64>,
}

static WAITING: Shared<Waiting> = Shared(Waiting {
    own: Cell::new(None),
    said: Cell::new(RUNS),
    deadline: Cell::new(NEVER),
    begun: Cell::new(0),
    own_time: Cell::new(0),
    common: Cell::new(0),
    span: Cell::new(0),
    looks: Cell::new(0),
    extra: Cell::new(EXTRA),
    impatient: Cell::new(false),
    stirred: Cell::new(false),
    nobody: Cell::new(false),
    look_patience: Cell::new(LOOK_PATIENCE),
});

/// This process ends, or becomes another program: leaves its clock.
pub fn leaves() {
    if let Some(entry) = WAITING.own.get().and_then(process) {
        entry.clock.store(clock::now(), Release);
    }
}

/// This process becomes another program, which inherits its interval timer.
pub fn leave_timer() {
    if let Some(entry) = WAITING.own.get().and_then(process) {
        entry.until.store(common_time().saturating_add(clock::timer().0), Release);
    }
    clock::leave_timer();
}

/// At the start of a program.
pub fn begin() {
    entries::take_name();
    start();
    let until = WAITING.own.get().and_then(process).map_or(0, |entry| entry.until.load(Acquire));
    clock::inherit_timer(until.saturating_sub(common_time()));
}

/// At the start of a process, also of the child of a fork: takes an entry. A process that is not the first has others.
pub fn start() {
    if let (Some(parent), Some(1)) = (
        report::header(PARENT_AT),
        report::header(ADOPTED_AT).map(|a| a.load(Relaxed)),
    ) {
        // SAFETY: no arguments.
        let own_parent = unsafe { sys!(libc::SYS_getppid) } as u32;
        let _ = parent.compare_exchange(0, own_parent, Relaxed, Relaxed);
    }
    let waiting = &*WAITING;
    waiting.own.set(entry_of(getpid() as u32));
    if let Some(entry) = waiting.own.get().and_then(process) {
        entry.does.store(RUNS, Release);
        entry.name.store(name().next_program().0, Release);
    }
    waiting.said.set(RUNS);
    waiting.deadline.set(NEVER);
    waiting.extra.set(EXTRA);
    waiting.stirred.set(true);
    waiting.nobody.set(false);
    if others().any(|(_, id, _)| !rest::is_gone(id)) {
        scheduler().others.set(true);
    }
}

/// This process goes on in the place of its parent, a server of runs.
pub fn replaces(server: u32) {
    if let Some(entry) = WAITING.own.get().and_then(process) {
        entry.id.store(getpid() as u32, Release);
    }
    if let Some(parent) = report::header(PARENT_AT) {
        parent.store(server, Relaxed);
    }
}

/// A process is about to be made: it works, although nobody finds it if its parent ends at once.
pub fn forks() {
    crate::events::before_process();
    crate::os::launches::mark();
    let waiting = &*WAITING;
    waiting.stirred.set(true);
    waiting.nobody.set(false);
    entries::makes();
}

/// What the run's first parent has: the first process, and those whose parents have ended.
fn adopted() -> Vec<u32> {
    match report::header(PARENT_AT).map_or(0, |parent| parent.load(Relaxed)) {
        0 => Vec::new(),
        parent => rest::tasks(parent)
            .into_iter()
            .flat_map(|id| rest::children(parent, id))
            .collect(),
    }
}

/// Whether there is a child, a process that says something of itself, or one without a parent.
fn is_there() -> bool {
    let mut info = [0u64; 16];
    let options = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
    // SAFETY: the kernel fills our buffer.
    let status = unsafe { sys!(libc::SYS_waitid, libc::P_ALL, 0i32, info.as_mut_ptr(), options, 0usize) };
    let own = getpid() as u32;
    status == 0
        || others().any(|(_, id, _)| !rest::is_gone(id))
        || adopted().into_iter().any(|id| id != own && !rest::is_gone(id))
}

fn common_time() -> u64 {
    report::header_time(TIME_AT).map_or(0, |time| time.load(Acquire))
}

/// Says what this process does from now on.
fn say(does: u32, deadline: u64) {
    let waiting = &*WAITING;
    if waiting.said.get() == does && (does == RUNS || waiting.deadline.get() == deadline) {
        return;
    }
    let common = common_time();
    if waiting.said.get() != RUNS {
        let passed = common.saturating_sub(waiting.common.get());
        clock::advance_to(waiting.own_time.get().saturating_add(passed));
    }
    waiting.said.set(does);
    waiting.deadline.set(deadline);
    waiting.begun.set(clock::real_time());
    waiting.own_time.set(clock::now());
    waiting.common.set(common);
    waiting.looks.set(0);
    waiting.span.set(deadline.saturating_sub(clock::now()));
    let Some(entry) = waiting.own.get().and_then(process) else {
        return;
    };
    entry.until.store(common.saturating_add(waiting.span.get()), Release);
    entry.does.store(does, Release);
}

/// Somebody can run.
pub fn runs() {
    if WAITING.said.get() != RUNS {
        say(RUNS, NEVER);
    }
}

/// Nobody can run but by what comes from outside, for which the process waits in real time.
pub fn waits_outside(deadline: u64) {
    if scheduler().others.get() {
        say(OUTSIDE, deadline);
    }
}

/// The real time of a wait for the outside is over; whether others have kept its time from running out since.
pub fn is_overdue(deadline: u64) -> bool {
    let waiting = &*WAITING;
    let same = waiting.said.get() == OUTSIDE && waiting.deadline.get() == deadline;
    same && deadline != NEVER && clock::real_time() - waiting.begun.get() >= waiting.span.get()
}

/// This process did something by which others may come to run.
pub fn stirred() {
    WAITING.stirred.set(true);
}

/// Before a look at what others may have done: waits until they rest, unless nothing has come to run since the last time.
pub fn settle() {
    let waiting = &*WAITING;
    if waiting.stirred.get() && !waiting.nobody.get() && waiting.said.get() == RUNS && scheduler().others.get() {
        come_to_rest();
    }
}

/// Waits until others rest, so that all that they did can be seen.
pub fn come_to_rest() {
    if !scheduler().others.get() || clock::is_real() {
        return;
    }
    let waiting = &*WAITING;
    if are_many() {
        waiting.stirred.set(false);
        note_impatience(waiting);
        return;
    }
    say(SETTLES, NEVER);
    loop {
        waiting.nobody.set(!unborn() && !is_there());
        if waiting.nobody.get() || !unborn() && look(waiting) != Rest::Runs {
            waiting.stirred.set(false);
            waiting
                .look_patience
                .set((waiting.look_patience.get() * 2).min(LOOK_PATIENCE));
            break;
        }
        if clock::real_time() - waiting.begun.get() >= waiting.look_patience.get() {
            waiting
                .look_patience
                .set((waiting.look_patience.get() / 2).max(LEAST_LOOK_PATIENCE));
            note_impatience(waiting);
            break;
        }
        nap(waiting, false);
    }
    say(RUNS, NEVER);
}

fn are_many() -> bool {
    report::header(PROCESSES_AT).is_some_and(|live| live.load(Acquire) > MOST_SETTLING)
}

/// Whether all other processes of the run wait without a deadline.
pub fn others_wait_for_ever() -> bool {
    !has_foreign() && others().all(|(_, id, process)| rest::is_gone(id) || process.until.load(Acquire) > u64::MAX / 2)
}

/// Whether a process of the run is not under control, as far as that can be told: what it does takes real time.
pub fn has_foreign() -> bool {
    if are_many() {
        return true;
    }
    let own = getpid() as u32;
    let mut known = Vec::from([own]);
    for (_, id, process) in others() {
        let gone = rest::is_gone(id);
        if !gone && process.does.load(Acquire) & !LOOKS_AROUND == FOREIGN {
            return true;
        }
        known.push(id);
    }
    let offspring = |id: &u32| {
        let tasks = rest::tasks(*id).into_iter();
        tasks.flat_map(|task| rest::children(*id, task)).collect::<Vec<_>>()
    };
    let children: Vec<u32> = known.iter().flat_map(offspring).collect();
    children
        .into_iter()
        .any(|id| !known.contains(&id) && !rest::is_gone(id))
}

/// Whether time may go to this moment, at which somebody's wait is let run out who, as others, could also go on by what
/// comes: all others rest, or were waited for long enough. If not, a little real time has passed.
pub fn lets_hurry(deadline: u64) -> bool {
    if !scheduler().others.get() || deadline <= clock::now() {
        return true;
    }
    say(IDLE, deadline);
    passes(false)
}

/// The same where nobody can run: nothing must have come either. If not, something may have come.
pub fn lets_pass(deadline: u64) -> bool {
    if !scheduler().others.get() || deadline <= clock::now() {
        return true;
    }
    say(IDLE, deadline);
    passes(true)
}

/// The same of the moment that a wait for the outside is limited by.
pub fn lets_time_out() -> bool {
    passes(true)
}

fn passes(unless_something_came: bool) -> bool {
    let waiting = &*WAITING;
    if waiting.said.get() == RUNS {
        return true;
    }
    let passed = clock::real_time() - waiting.begun.get();
    let longest = waiting.span.get().saturating_mul(PATIENCE).max(LEAST_PATIENCE);
    let rest = if unborn() {
        Rest::Runs
    } else if is_there() {
        look(waiting)
    } else {
        Rest::Waits
    };
    let ready = match rest {
        Rest::Waits => true,
        Rest::Sleeps => passed >= waiting.span.get(),
        Rest::Runs => passed >= longest.min(waiting.span.get().saturating_add(waiting.extra.get())),
    };
    if !ready {
        nap(waiting, true);
        return false;
    }
    // What others did last before they came to rest.
    if unless_something_came && descriptors::poll(0) {
        return false;
    }
    if rest == Rest::Runs {
        waiting.extra.set(
            waiting
                .extra
                .get()
                .saturating_sub(passed.saturating_sub(waiting.span.get())),
        );
        note_impatience(waiting);
    }
    if let (Some(entry), Some(time)) = (waiting.own.get().and_then(process), report::header_time(TIME_AT)) {
        time.fetch_max(entry.until.load(Acquire), AcqRel);
    }
    true
}

fn note_impatience(waiting: &Waiting) {
    if !waiting.impatient.replace(true) {
        let reason = "another process of the program did not become idle, so deadheat stopped waiting for it".into();
        report::write(&Record::Notice(Notice::NotReplayable { reason }));
    }
}

/// A little real time passes, no more than until something comes that somebody waits for, if that `wakes`.
fn nap(waiting: &Waiting, wakes: bool) {
    waiting.looks.update(|old| old + 1);
    if waiting.looks.get() <= QUICK_LOOKS {
        // SAFETY: no arguments.
        unsafe { sys!(libc::SYS_sched_yield) };
        return;
    }
    let time = (NAP * u64::from(waiting.looks.get() - QUICK_LOOKS)).min(LONGEST_NAP);
    if !wakes || descriptors::poll(time) {
        // What came is not looked at yet.
        let time = clock::timespec(time);
        // SAFETY: our own time.
        unsafe { sys!(libc::SYS_nanosleep, &raw const time, 0usize) };
    }
}

/// The first record of a process.
pub fn announce(parent: Option<u32>, opaque_libraries: Vec<String>) {
    report::write(&Record::Started(Started {
        version: deadheat_wire::VERSION,
        pid: crate::base::sys::getpid() as u32,
        parent,
        name: name(),
        program: crate::memory::executable(),
        fixed_addresses: crate::base::fixed_addresses::has_fixed_addresses(),
        opaque_libraries,
    }));
}
