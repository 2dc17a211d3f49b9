//! How the other processes rest.

use super::entries::{self, FOREIGN, IDLE, LOOKS_AROUND, RUNS, SETTLES, others};
use super::{Waiting, adopted};
use crate::base::sys::getpid;
use crate::os::rest::{self, Rest};
use alloc::vec::Vec;
use core::sync::atomic::Ordering::*;

/// Tasks of others that are looked at.
const MOST_TASKS: usize = 4096;

/// The least restful of the others.
pub fn look(waiting: &Waiting) -> Rest {
    let says = |does: u32| {
        if let Some(entry) = waiting.own.get().and_then(entries::process) {
            entry.does.store(does, Release);
        }
    };
    says(waiting.said.get() | LOOKS_AROUND);
    let rest = rest::confirmed(|seen| all(waiting, seen));
    says(waiting.said.get());
    rest
}

fn all(waiting: &Waiting, runs: &mut Vec<(u32, u64)>) -> Rest {
    let own = getpid() as u32;
    // Most often somebody goes first: that needs no look at tasks.
    let first = |(number, id, process): (usize, u32, entries::Process)| {
        by_its_word(waiting, number, &process) == Some(Rest::Runs) && !rest::is_gone(id)
    };
    if others().any(first) {
        return Rest::Runs;
    }
    let mut least = Rest::Waits;
    let mut known = Vec::from([own]);
    for (number, id, process) in others() {
        known.push(id);
        if !rest::is_gone(id) {
            least = least.max(of_known(waiting, number, id, &process, runs));
        }
    }
    for id in adopted() {
        if !known.contains(&id) {
            known.push(id);
            least = least.max(of_unknown(id, runs));
        }
    }
    // What these have started and is not under control, or has not come so far.
    let mut at = 0;
    while at < known.len() && least != Rest::Runs {
        let process = known[at];
        at += 1;
        for id in rest::tasks(process) {
            for child in rest::children(process, id) {
                if !known.contains(&child) {
                    known.push(child);
                    least = least.max(of_unknown(child, runs));
                }
            }
        }
        if runs.len() > MOST_TASKS {
            return Rest::Runs;
        }
    }
    least
}

/// How a process under control rests.
fn of_known(waiting: &Waiting, number: usize, id: u32, process: &entries::Process, runs: &mut Vec<(u32, u64)>) -> Rest {
    let does = process.does.load(Acquire);
    if let Some(rest) = by_its_word(waiting, number, process) {
        return rest;
    }
    let (looks, does) = (does & LOOKS_AROUND != 0, does & !LOOKS_AROUND);
    // If the entry changes while its tasks are read, a sleeping task may only be waiting for this process.
    let changed = || process.does.load(Acquire) & !LOOKS_AROUND != does;
    if matches!(does, RUNS | FOREIGN) {
        let rest = of_tasks(id, true, runs);
        return if changed() { Rest::Runs } else { rest };
    }
    // What it says holds as long as nothing woke it.
    if !looks && of_tasks(id, false, &mut Vec::new()) == Rest::Runs || changed() {
        return Rest::Runs;
    }
    if waiting.said.get() == SETTLES || is_later(waiting, number, process) {
        return Rest::Waits;
    }
    Rest::Sleeps
}

/// The same, where what it says is enough.
fn by_its_word(waiting: &Waiting, number: usize, process: &entries::Process) -> Option<Rest> {
    let settles = waiting.said.get() == SETTLES;
    match process.does.load(Acquire) & !LOOKS_AROUND {
        SETTLES if settles && waiting.own.get().is_some_and(|own| own < number) => Some(Rest::Waits),
        SETTLES => Some(Rest::Runs),
        IDLE if !settles && waiting.own.get().is_some() && !is_later(waiting, number, process) => Some(Rest::Runs),
        _ => None,
    }
}

/// Whether this process goes first, of two that wait for time.
fn is_later(waiting: &Waiting, number: usize, process: &entries::Process) -> bool {
    let (Some(own), Some(mine)) = (waiting.own.get(), waiting.own.get().and_then(entries::process)) else {
        return false;
    };
    let until = process.until.load(Acquire);
    until.cmp(&mine.until.load(Acquire)).then(number.cmp(&own)).is_gt()
}

fn of_unknown(id: u32, runs: &mut Vec<(u32, u64)>) -> Rest {
    if rest::is_gone(id) {
        Rest::Waits
    } else {
        of_tasks(id, true, runs)
    }
}

fn of_tasks(process: u32, limits: bool, runs: &mut Vec<(u32, u64)>) -> Rest {
    let mut least = Rest::Waits;
    for id in rest::tasks(process) {
        let (rest, slices) = rest::task(process, id, limits);
        least = least.max(rest);
        runs.push((id, slices));
    }
    least
}
