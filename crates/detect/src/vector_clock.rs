//! Vector clocks (Fidge 1988, Mattern 1989): for each thread the latest epoch known to have happened.
//!
//! A thread's own component is its current epoch; it advances after each release, so that what a
//! thread does later is not covered by what it gave away before. Missing components are 0, and epochs
//! start at 1. The first [`DENSE`] threads are an array, the others a tree whose nodes clocks share ([`ClockTree`]).

use crate::clock_tree::ClockTree;
use alloc::vec::Vec;
use deadheat_model::ThreadId;

/// A thread's time: counts its releases, from 1. It stops at the maximum, which orders too much (a
/// pair may be missed) and never too little.
pub type Epoch = u32;

/// Threads whose components are kept in an array.
const DENSE: usize = 64;

/// The latest epoch of each thread that happened before.
#[derive(Clone, Debug, Default)]
pub struct VectorClock {
    epochs: Vec<Epoch>,
    rest: ClockTree,
}

impl VectorClock {
    /// A clock that knows nothing.
    pub const fn new() -> VectorClock {
        VectorClock {
            epochs: Vec::new(),
            rest: ClockTree::new(),
        }
    }

    /// The component of one thread.
    #[inline]
    pub fn get(&self, thread: ThreadId) -> Epoch {
        match self.epochs.get(thread.index()) {
            Some(epoch) => *epoch,
            None => thread.index().checked_sub(DENSE).map_or(0, |at| self.rest.get(at)),
        }
    }

    /// The components that are kept in an array. It does not move after this call.
    #[inline(always)]
    pub(crate) fn pin(&mut self) -> &[Epoch] {
        self.epochs.reserve_exact(DENSE - self.epochs.len());
        &self.epochs
    }

    /// Sets the component of one thread.
    #[inline]
    pub fn set(&mut self, thread: ThreadId, epoch: Epoch) {
        match self.epochs.get_mut(thread.index()) {
            Some(known) => *known = epoch,
            None => self.set_beyond(thread, epoch),
        }
    }

    fn set_beyond(&mut self, thread: ThreadId, epoch: Epoch) {
        if let Some(at) = thread.index().checked_sub(DENSE) {
            return self.rest.set(at, epoch);
        }
        self.epochs.resize(thread.index() + 1, 0);
        self.epochs[thread.index()] = epoch;
    }

    /// Begins the thread's next epoch.
    #[inline]
    pub fn advance(&mut self, thread: ThreadId) {
        match self.epochs.get_mut(thread.index()) {
            Some(epoch) => *epoch = epoch.saturating_add(1),
            None => self.set_beyond(thread, self.get(thread).saturating_add(1)),
        }
    }

    /// Learns all that `other` knows; tells whether anything was new.
    #[inline]
    pub fn join(&mut self, other: &VectorClock) -> bool {
        // Most runs keep only one of the two clocks.
        !other.is_unused() && self.join_used(other)
    }

    /// Whether no component was set since the last [`clear`](Self::clear).
    #[inline]
    pub(crate) fn is_unused(&self) -> bool {
        self.epochs.is_empty() && self.rest.is_unused()
    }

    fn join_used(&mut self, other: &VectorClock) -> bool {
        if self.epochs.len() < other.epochs.len() {
            self.epochs.resize(other.epochs.len(), 0);
        }
        let mut changed = !other.rest.is_unused() && self.rest.join(&other.rest);
        for (mine, theirs) in self.epochs.iter_mut().zip(&other.epochs) {
            changed |= *theirs > *mine;
            *mine = (*mine).max(*theirs);
        }
        changed
    }

    /// Forgets at least all that `other` does not know.
    pub(crate) fn restrict_to(&mut self, other: &VectorClock) {
        self.epochs.truncate(other.epochs.len());
        self.epochs.iter_mut().zip(&other.epochs).for_each(|(mine, theirs)| *mine = (*mine).min(*theirs));
        self.rest.clear();
    }

    /// Whether all that `other` knows is known here.
    pub fn covers(&self, other: &VectorClock) -> bool {
        other
            .epochs
            .iter()
            .enumerate()
            .all(|(i, e)| *e <= self.epochs.get(i).copied().unwrap_or(0))
            && self.rest.covers(&other.rest)
    }

    /// Becomes a copy of `other`, keeping its memory.
    #[inline]
    pub fn copy_from(&mut self, other: &VectorClock) {
        if !(self.epochs.is_empty() && other.epochs.is_empty()) {
            self.epochs.clone_from(&other.epochs);
        }
        if !(self.rest.is_unused() && other.rest.is_unused()) {
            self.rest.copy_from(&other.rest);
        }
    }

    /// Forgets everything, keeping its memory.
    #[inline]
    pub fn clear(&mut self) {
        self.epochs.clear();
        self.rest.clear();
    }

    /// Whether nothing is known.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.epochs.iter().all(|e| *e == 0) && self.rest.is_zero()
    }
}

/// The two clocks that everything here carries: *hybrid* without lock edges, *full* with them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clocks {
    pub hybrid: VectorClock,
    pub full: VectorClock,
}

impl Clocks {
    pub fn copy_from(&mut self, other: &Clocks) {
        self.hybrid.copy_from(&other.hybrid);
        self.full.copy_from(&other.full);
    }

    pub fn join(&mut self, other: &Clocks) -> bool {
        self.full.join(&other.full);
        self.hybrid.join(&other.hybrid)
    }
}
