//! Entries of the run's processes in the record file's header: what each does, and how it came about.

use crate::base::report;
use crate::base::sys::{getpid, sys};
use crate::os::{clock, rest};
use core::sync::atomic::{AtomicU32, AtomicU64, Ordering::*};
use deadheat_wire::channel::{ARRIVED_AT, FAMILY_AT, PROCESS_SIZE, PROCESSES, UNBORN_AT};
use deadheat_wire::plan::ProcessName;

/// What a process says of itself: it does something.
pub const RUNS: u32 = 0;
/// It has nothing to do until the moment, and lets time pass when its turn has come.
pub const IDLE: u32 = 1;
/// It waits for the world outside, in real time, until the moment at most.
pub const OUTSIDE: u32 = 2;
/// It is about to look at what others have done.
pub const SETTLES: u32 = 3;
/// It is a program that did not come under control.
pub const FOREIGN: u32 = 4;
/// In the place of a process's id while its entry is made.
const RESERVED: u32 = u32::MAX;
/// Added to these while it looks at others: two that look at one another at the same moment would never find each other
/// at rest.
pub const LOOKS_AROUND: u32 = 8;

/// A program looks so often whether its parent has left its name.
const LOOKS_FOR_NAME: u32 = 10_000;

/// An entry of the header.
pub struct Process {
    /// Its process id.
    pub id: &'static AtomicU32,
    /// One of the above.
    pub does: &'static AtomicU32,
    /// On the common time line.
    pub until: &'static AtomicU64,
    /// Of the next program that begins in it.
    pub name: &'static AtomicU64,
    /// That program's clock at its start, or the process's at its end.
    pub clock: &'static AtomicU64,
}

/// Name of this process.
static NAME: AtomicU64 = AtomicU64::new(0);
/// Processes that it has made.
static MADE: AtomicU32 = AtomicU32::new(0);

/// An entry by its number.
pub fn process(number: usize) -> Option<Process> {
    let at = FAMILY_AT + number * PROCESS_SIZE;
    Some(Process {
        id: report::header(at)?,
        does: report::header(at + 4)?,
        until: report::header_time(at + 8)?,
        name: report::header_time(at + 16)?,
        clock: report::header_time(at + 24)?,
    })
}

/// The name of this process in plans.
pub fn name() -> ProcessName {
    ProcessName(NAME.load(Relaxed))
}

/// The name of the process that this one makes last.
fn latest_child() -> ProcessName {
    name().child(MADE.load(Relaxed).wrapping_sub(1))
}

/// In the child of a fork.
pub fn forked() {
    NAME.store(latest_child().0, Relaxed);
    MADE.store(0, Relaxed);
    // The parent makes the entry.
    let own = getpid() as u32;
    let has_entry = || {
        (0..PROCESSES)
            .filter_map(process)
            .any(|entry| entry.id.load(Acquire) == own)
    };
    for _ in 0..LOOKS_FOR_NAME {
        if has_entry() || !unborn() {
            break;
        }
        // SAFETY: no arguments.
        unsafe { sys!(libc::SYS_sched_yield) };
    }
}

/// Entry of a process, a free one if it has none.
///
/// The entry of a child that nobody has waited for is taken last. Whether that child has ended yet depends on its speed,
/// and its parent still needs its clock.
pub fn entry_of(id: u32) -> Option<usize> {
    let own = |number: &usize| process(*number).is_some_and(|entry| entry.id.load(Acquire) == id);
    let free = |number: &usize, has_left: fn(u32) -> bool| {
        let take = |entry: Process| {
            let known = entry.id.load(Acquire);
            let usable = known == 0 || known != RESERVED && has_left(known);
            let taken = usable && entry.id.compare_exchange(known, RESERVED, AcqRel, Relaxed).is_ok();
            if taken {
                entry.does.store(FOREIGN, Release);
                entry.until.store(0, Release);
                entry.name.store(0, Release);
                entry.clock.store(0, Release);
                // The process may look for it at any moment, and says more there.
                entry.id.store(id, Release);
            }
            taken
        };
        process(*number).is_some_and(take)
    };
    let first_free = |has_left| (0..PROCESSES).find(|number| free(number, has_left));
    (0..PROCESSES)
        .find(own)
        .or_else(|| first_free(rest::is_reaped))
        .or_else(|| first_free(rest::is_gone))
}

/// This process has started a program, whose name it leaves for it.
pub fn started(id: u32) {
    let child = latest_child();
    if let Some(entry) = entry_of(id).and_then(process) {
        entry.clock.store(clock::now(), Release);
        entry.name.store(child.0, Release);
    }
}

/// A child has ended: it is not earlier here than there.
pub fn ended(child: u32) {
    let of_child = |entry: &Process| entry.id.load(Acquire) == child;
    if let Some(entry) = (0..PROCESSES).filter_map(process).find(of_child) {
        clock::advance_to(entry.clock.load(Acquire));
    }
}

/// At the start of a program: takes its name.
pub fn take_name() {
    let own = getpid() as u32;
    let known = || {
        let entries = (0..PROCESSES).filter_map(process);
        let mut own_entries = entries.filter(|entry| entry.id.load(Acquire) == own && entry.name.load(Acquire) != 0);
        own_entries
            .next()
            .map(|entry| (entry.name.load(Acquire), entry.clock.load(Acquire)))
    };
    let mut name = known();
    for _ in 0..LOOKS_FOR_NAME {
        if name.is_some() || !unborn() {
            break;
        }
        // SAFETY: no arguments.
        unsafe { sys!(libc::SYS_sched_yield) };
        name = known();
    }
    let arrived = || report::header(ARRIVED_AT).map_or(0, |arrived| arrived.fetch_add(1, AcqRel));
    let (name, begun) = name.unwrap_or_else(|| (ProcessName::arrived(arrived()).0, 0));
    NAME.store(name, Relaxed);
    clock::advance_to(begun);
}

/// Entries of live processes that are not this one.
pub fn others() -> impl Iterator<Item = (usize, u32, Process)> {
    let own = getpid() as u32;
    (0..PROCESSES).filter_map(move |number| {
        let process = process(number)?;
        let id = process.id.load(Acquire);
        (id != 0 && id != own).then_some((number, id, process))
    })
}

/// One more process is about to be made.
pub fn makes() {
    MADE.fetch_add(1, Relaxed);
    if let Some(unborn) = report::header(UNBORN_AT) {
        unborn.fetch_add(1, AcqRel);
    }
}

/// It was made, with this id: it can be found from now on, whatever becomes of it or of this process.
pub fn made(id: u32) {
    let _ = entry_of(id);
    born();
}

/// It was not made, or can be found.
pub fn born() {
    if let Some(unborn) = report::header(UNBORN_AT) {
        unborn.fetch_sub(1, AcqRel);
    }
}

/// Whether a process that is being made cannot be found yet.
pub fn unborn() -> bool {
    report::header(UNBORN_AT).is_some_and(|unborn| unborn.load(Acquire) as i32 > 0)
}
