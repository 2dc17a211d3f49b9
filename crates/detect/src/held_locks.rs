//! The locks that one thread holds, in order of acquisition.
//!
//! Cost: finding and removing a lock is linear in its distance from the nearer end. So a thread that takes all locks
//! of a table and releases them in the same or in the reverse order pays constant time for each.

use crate::locks::Held;
use alloc::vec::Vec;
use core::ops::{Deref, DerefMut};

#[derive(Default)]
pub(crate) struct HeldLocks {
    list: Vec<Held>,
    /// The number of entries at the front of `list` that are removed but still take up space.
    removed_at_front: usize,
}

impl HeldLocks {
    #[inline(always)]
    pub fn push(&mut self, held: Held) {
        self.list.push(held);
    }

    /// The index of a held lock that satisfies `test`. The search proceeds from both ends of the list.
    #[inline]
    pub fn position(&self, test: impl Fn(&Held) -> bool) -> Option<usize> {
        let mut from_both_ends = (0..self.len().div_ceil(2)).flat_map(|n| [self.len() - 1 - n, n]);
        from_both_ends.find(|at| test(&self[*at]))
    }

    /// Removes the most recently acquired lock if it satisfies `test` and no removed entries remain at the front of the list.
    #[inline(always)]
    pub fn pop_if(&mut self, test: impl FnOnce(&Held) -> bool) -> Option<Held> {
        self.list.pop_if(|held| self.removed_at_front == 0 && test(held))
    }

    pub fn remove(&mut self, at: usize) {
        if 2 * at + 1 >= self.len() {
            self.list.remove(self.removed_at_front + at);
        } else {
            self.copy_within(..at, 1);
            self.removed_at_front += 1;
        }
        if self.removed_at_front > self.len() {
            self.list.drain(..core::mem::take(&mut self.removed_at_front));
        }
    }
}

impl Deref for HeldLocks {
    type Target = [Held];

    #[inline(always)]
    fn deref(&self) -> &[Held] {
        &self.list[self.removed_at_front..]
    }
}

impl DerefMut for HeldLocks {
    fn deref_mut(&mut self) -> &mut [Held] {
        &mut self.list[self.removed_at_front..]
    }
}
