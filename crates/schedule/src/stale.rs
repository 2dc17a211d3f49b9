//! `stale`: threads run without interruption, but that some that are about to change a word are held back until another
//! has changed it. Then they go at once, by what they saw before.
//!
//! Algorithms without locks look at words and change one of them if it is as it was. What they get wrong needs several
//! threads, each of them late with one change: by an element that was taken and put back meanwhile (ABA), by a link that
//! is older than the change that it decides. Switches at random are nearly always elsewhere; here each comes between a look
//! and a change, and ends when what was seen has become old. Seven of eight changes are held back, but none of the last thread
//! that is free: it makes those of the others late.
//! For how long at most: the rules of [`HeldBack`].
//!
//! Changes are atomic stores, updates and compare-exchanges, whether these succeed or not. At target statements a thread
//! is held back where the bytes change hands: before it writes what another has written, or reads what several have.
//!
//! Cost of a scheduling point: linear in the threads held back.

use crate::held_back::HeldBack;
use crate::{Answer, Cause, Enabled, PATIENCE, Policy, Question};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use deadheat_model::{Access, Operation, ThreadId};

/// Probability that a change is held back, in 1/8.
const HELD: u64 = 7;
/// Bound of the postponements of one thread at one statement.
const POSTPONEMENTS: u32 = 20;
/// Probability of a switch elsewhere, in 1/1024: so that a thread that polls does not starve others.
const SWITCH: u32 = 1;

/// A thread is held back for so many scheduling points at most: who loops without locks does not give way as long as his
/// operations change something, and may wait for one that is held back.
const MOST: u64 = PATIENCE / 10;
/// Most addresses whose writers are kept; nobody is held back at further ones.
const WRITTEN: usize = 1 << 12;

/// Lets changes come late.
#[derive(Clone, Debug)]
pub struct Stale {
    held: HeldBack,
    /// What those that are held back stand before.
    standing: Vec<Access>,
    /// Those whose words were changed.
    due: Vec<Access>,
    /// Who has written at an address; none if several have.
    writers: BTreeMap<u64, Option<ThreadId>>,
}

/// The access that a thread stands before.
fn access(entry: &Enabled) -> Option<Access> {
    match entry.next {
        Operation::Atomic(access) | Operation::Access(access) if !entry.timeout => Some(access),
        _ => None,
    }
}

impl Stale {
    /// By this seed.
    pub fn new(seed: u64) -> Stale {
        Stale {
            held: HeldBack::new(seed, SWITCH, POSTPONEMENTS, MOST),
            standing: Vec::new(),
            due: Vec::new(),
            writers: BTreeMap::new(),
        }
    }

    /// Whether a thread may be held back before an access.
    fn may_be_late(&self, access: &Access) -> bool {
        match self.writers.get(&access.bytes.start) {
            _ if access.kind.is_atomic() => access.kind.writes(),
            Some(Some(writer)) => *writer != access.thread && access.kind.writes(),
            several => several.is_some(),
        }
    }

    fn note_writer(&mut self, made: &Access) {
        let room = self.writers.len() < WRITTEN;
        match self.writers.get_mut(&made.bytes.start) {
            Some(writer) => *writer = writer.filter(|writer| *writer == made.thread),
            None if room => drop(self.writers.insert(made.bytes.start, Some(made.thread))),
            None => {}
        }
    }

    fn next(&mut self, q: &Question<'_>) -> ThreadId {
        let arriving = q.entry(q.running).filter(|_| q.cause == Cause::Point).and_then(access);
        let free = |e: &Enabled| e.thread != q.running && !self.held.has(e.thread);
        if let Some(access) = arriving.filter(|access| self.may_be_late(access) && q.enabled.iter().any(free))
            && self.held.rng().chance(HELD, 8)
        {
            self.held.postpone(q.step, q.running, access.site.index.into());
            self.standing.push(access);
        }
        let due = self.due.pop().map(|access| access.thread);
        due.unwrap_or_else(|| self.held.go_on(q, None))
    }
}

impl Policy for Stale {
    fn choose(&mut self, q: &Question<'_>) -> Answer {
        let there = |before: &Access| q.entry(before.thread).and_then(access) == Some(*before);
        self.due.retain(there);
        let held = &self.held;
        self.standing.retain(|access| held.has(access.thread) && there(access));
        let standing = &self.standing;
        self.held
            .keep(|thread| standing.iter().any(|access| access.thread == thread));
        let run = self.next(q);
        if let Some(made) = q.entry(run).and_then(access).filter(|made| made.kind.writes()) {
            self.note_writer(&made);
            let old = |access: &mut Access| access.thread != run && access.bytes.overlaps(made.bytes);
            self.due.extend(self.standing.extract_if(.., old));
            let standing = &self.standing;
            self.held
                .keep(|thread| standing.iter().any(|access| access.thread == thread));
        }
        Answer::run(run)
    }

    fn stays(&mut self, step: u64, next: &Operation) -> bool {
        let counts = |access: &Access| access.kind.writes() || self.may_be_late(access);
        let asks = matches!(next, Operation::Atomic(access) | Operation::Access(access) if counts(access));
        !asks && self.due.is_empty() && self.held.is_empty() && self.held.stays(step, next)
    }
}
