//! Contexts: all that run 1 need know of the moment of an access, as one number for a shadow cell.
//!
//! A context is (thread, hybrid epoch, lockset, atomic or plain), interned: a thread that enters the
//! same lockset again in the same epoch has the same context again, so millions of lock operations
//! make few contexts. Numbers are at least 1; 0 means "no access yet".
//!
//! Contexts are never dropped, for cells hold their numbers. Two things bound their number: a context
//! that no transition or record has used yet is carried over into the next epoch, and beyond
//! [`Contexts::limit`] a used one is too, which orders too much from then on (counted; pairs may be
//! missed, none is made up).

use crate::lockset::Lockset;
use crate::vector_clock::Epoch;
use alloc::{vec, vec::Vec};
use deadheat_model::ThreadId;
use hashbrown::HashMap;
use rustc_hash::FxBuildHasher;

/// Uses below which a context is new.
const NEW_USES: u8 = 16;

/// What a context's number stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Context {
    /// Who.
    pub thread: ThreadId,
    /// The thread's hybrid epoch.
    pub epoch: Epoch,
    /// Locks held.
    pub lockset: Lockset,
    /// Whether the access is atomic.
    pub atomic: bool,
    /// How often a transition or record used it, up to the maximum of the type.
    uses: u8,
}

impl Context {
    /// Whether so few accesses have used it that it may not last.
    #[inline]
    pub(crate) fn is_new(&self) -> bool {
        self.uses < NEW_USES
    }
}

/// Where a thread looks its contexts up: by lockset and atomicity, with the epoch they belong to.
#[derive(Default)]
pub(crate) struct ThreadContexts {
    by_set: HashMap<u32, u32, FxBuildHasher>,
    last: [(u32, Epoch, u32); 2],
}

/// All contexts of a run.
pub struct Contexts {
    table: Vec<Context>,
    /// Number of contexts beyond which epochs are no longer told apart.
    pub limit: usize,
    /// How often an epoch was not told apart.
    pub cut: u64,
}

impl Default for Contexts {
    fn default() -> Self {
        Contexts::new()
    }
}

impl Contexts {
    /// None yet.
    pub fn new() -> Contexts {
        let none = Context {
            thread: ThreadId(u32::MAX),
            epoch: 0,
            lockset: Lockset::EMPTY,
            atomic: false,
            uses: 1,
        };
        Contexts {
            table: vec![none],
            limit: 1 << 23,
            cut: 0,
        }
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.table.len() - 1
    }

    /// What a number stands for; 0 and unknown numbers stand for no thread's epoch 0, which is ordered
    /// before everything.
    #[inline]
    pub fn get(&self, context: u32) -> Context {
        self.table.get(context as usize).copied().unwrap_or(self.table[0])
    }

    /// A number for a context that no thread enters ([`crate::widening`]).
    pub(crate) fn add(&mut self, context: Context) -> u32 {
        self.table.push(context);
        self.table.len() as u32 - 1
    }

    #[inline]
    pub(crate) fn mark_used(&mut self, context: u32) {
        if let Some(c) = self.table.get_mut(context as usize) {
            c.uses = c.uses.saturating_add(1);
        }
    }

    #[inline]
    pub(crate) fn enter(
        &mut self,
        cache: &mut ThreadContexts,
        thread: ThreadId,
        epoch: Epoch,
        lockset: Lockset,
        atomic: bool,
    ) -> u32 {
        let key = lockset.0 << 1 | atomic as u32;
        let (last_key, last_epoch, last) = cache.last[atomic as usize];
        if last_key == key && last_epoch == epoch && last != 0 {
            return last;
        }
        let context = self.look_up(cache, key, thread, epoch, lockset, atomic);
        cache.last[atomic as usize] = (key, epoch, context);
        context
    }

    fn look_up(
        &mut self,
        cache: &mut ThreadContexts,
        key: u32,
        thread: ThreadId,
        epoch: Epoch,
        lockset: Lockset,
        atomic: bool,
    ) -> u32 {
        let number = self.table.len();
        let old = cache.by_set.entry(key).or_insert(0);
        if *old != 0
            && let Some(context) = self.table.get_mut(*old as usize)
        {
            if context.epoch == epoch {
                return *old;
            }
            if context.uses == 0 {
                context.epoch = epoch;
                return *old;
            }
            if number > self.limit {
                self.cut += 1;
                return *old;
            }
        }
        self.table.push(Context {
            thread,
            epoch,
            lockset,
            atomic,
            uses: 0,
        });
        *old = number as u32;
        number as u32
    }
}
