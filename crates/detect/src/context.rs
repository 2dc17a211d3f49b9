//! Contexts: all that run 1 need know of the moment of an access, as one number for a shadow cell.
//!
//! A context is a thread, one of its hybrid epochs, and whether the access is atomic. Each epoch has one lockset. So a thread that
//! takes a lock begins a new epoch, unless it has had that lockset since its last release: then it has the same context again.
//! 0 means "no access yet".
//!
//! A thread takes its numbers in *blocks* of consecutive epochs. Only the latest blocks have a *page* with their locksets, so
//! memory hardly grows with the number of operations. The lockset of an older context is [`Lockset::UNKNOWN`], which protects
//! nothing: more granules may be flagged, and no data race is missed.
//!
//! Beyond [`Contexts::limit`] blocks, epochs are no longer told apart, which orders too much. That is counted.

use crate::lockset::Lockset;
use crate::reads_from::Unlocks;
use crate::vector_clock::{Epoch, VectorClock};
use alloc::collections::VecDeque;
use alloc::{vec, vec::Vec};
use deadheat_model::ThreadId;

/// A context shifted by this is its block. Its lowest bit says whether it is atomic.
pub const BLOCK_SHIFT: u32 = 8;
/// The epochs of a block.
pub(crate) const EPOCHS: usize = 1 << (BLOCK_SHIFT - 1);
/// Blocks that keep their pages, beside the last two of each thread that may still be unordered.
const KEPT_BLOCKS: usize = 2048;
/// The most pages. A block that finds none has no locksets from the start.
const MAX_PAGES: usize = 1 << 17;
/// Contexts that can be entered again, by hash.
const RECENT: usize = 1024;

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
}

/// The contexts with the same high bits. The runtime's assembly reads these.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct Block {
    /// The number of their thread.
    pub thread: u32,
    /// Half a context plus this, modulo 2^32, is its epoch.
    pub to_epoch: u32,
    /// Half a context plus this is the index of its lockset.
    pub to_lockset: u32,
    /// The thread's next block, or 0.
    next: u32,
}

/// Where a thread takes its contexts from.
#[derive(Clone, Copy, Default)]
struct Cursor {
    /// The context that it was given last, and the lockset of that.
    current: u32,
    lockset: Lockset,
    /// Its highest context, and the epoch of that.
    newest: u32,
    epoch: Epoch,
    /// Its first context since its last release.
    first: u32,
    /// The block before the newest, and the oldest one that has a page.
    previous: u32,
    oldest: u32,
}

/// All contexts of a run.
pub struct Contexts {
    blocks: Vec<Block>,
    /// [`EPOCHS`] for each page. The first page stands for all that are gone.
    locksets: Vec<Lockset>,
    /// One for each page.
    unlocks: Vec<Unlocks>,
    /// The blocks whose pages may be taken, oldest first.
    retired: VecDeque<u32>,
    /// The threads that have ended, and whose last blocks are not among those.
    ended: Vec<ThreadId>,
    cursors: Vec<Cursor>,
    recent: Vec<u32>,
    /// The thread that has asked for a context last, and its newest one before it began to.
    running: (ThreadId, u32),
    /// The most blocks.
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
        Contexts {
            blocks: vec![Block { thread: u32::MAX, to_epoch: 0, to_lockset: 0, next: 0 }],
            locksets: vec![Lockset::UNKNOWN; EPOCHS],
            unlocks: vec![Unlocks::default()],
            retired: VecDeque::new(),
            ended: Vec::new(),
            cursors: vec![Cursor::default()],
            recent: vec![0; RECENT],
            running: (ThreadId::MAIN, 0),
            limit: 1 << (32 - BLOCK_SHIFT),
            cut: 0,
        }
    }

    /// The blocks and the locksets. Neither moves in memory after this call.
    pub fn pin(&mut self) -> (&[Block], &[Lockset]) {
        self.blocks.reserve_exact(self.limit - self.blocks.len());
        self.locksets.reserve_exact(MAX_PAGES * EPOCHS - self.locksets.len());
        (&self.blocks, &self.locksets)
    }

    /// The number of pages.
    pub fn pages(&self) -> usize {
        self.unlocks.len()
    }

    /// What a number stands for. 0 stands for no thread's epoch 0, which is ordered before everything.
    #[inline(always)]
    pub fn get(&self, context: u32) -> Context {
        let (block, half) = (&self.blocks[(context >> BLOCK_SHIFT) as usize], context >> 1);
        Context {
            thread: ThreadId(block.thread),
            epoch: half.wrapping_add(block.to_epoch),
            lockset: self.locksets[half.wrapping_add(block.to_lockset) as usize],
            atomic: context & 1 == 1,
        }
    }

    /// Whether the context is of this thread, with this lockset.
    #[inline(always)]
    pub(crate) fn has(&self, context: u32, thread: ThreadId, lockset: Lockset) -> bool {
        let block = &self.blocks[(context >> BLOCK_SHIFT) as usize];
        block.thread == thread.0 && self.locksets[(context >> 1).wrapping_add(block.to_lockset) as usize] == lockset
    }

    /// No other thread has made an access since the running one entered a context above this.
    #[inline(always)]
    pub fn before_turn(&self) -> u32 {
        self.running.1
    }

    /// The context for a plain access with this lockset. `clock` is the thread's own, and may get a new epoch.
    #[inline(always)]
    pub(crate) fn enter(&mut self, thread: ThreadId, clock: &mut VectorClock, lockset: Lockset) -> u32 {
        if self.running.0 != thread {
            self.switch(thread);
        }
        let (cursor, epoch) = (&self.cursors[thread.index()], clock.get(thread));
        if cursor.epoch == epoch && cursor.lockset == lockset {
            return cursor.current;
        }
        self.change(thread, clock, epoch, lockset)
    }

    fn switch(&mut self, thread: ThreadId) {
        if self.cursors.len() <= thread.index() {
            self.cursors.resize(thread.index() + 1, Cursor::default());
        }
        self.running = (thread, self.cursors[thread.index()].newest | 1);
    }

    fn change(&mut self, thread: ThreadId, clock: &mut VectorClock, mut epoch: Epoch, lockset: Lockset) -> u32 {
        let slot = (lockset.0 ^ thread.0.wrapping_mul(0x9e37_79b1) >> 16) as usize % RECENT;
        let Cursor { first, newest, epoch: last, .. } = self.cursors[thread.index()];
        let has_released = last != epoch;
        if !has_released {
            let known = self.recent[slot];
            if known >= first && self.has(known, thread, lockset) {
                let cursor = &mut self.cursors[thread.index()];
                (cursor.current, cursor.lockset) = (known, lockset);
                return known;
            }
            clock.advance(thread);
            epoch = epoch.saturating_add(1);
        }
        let left = EPOCHS as u32 - 1 - newest / 2 % EPOCHS as u32;
        let context = match newest != 0 && epoch > last && epoch - last <= left {
            true => newest + 2 * (epoch - last),
            false => match self.open(thread, epoch) {
                Some(context) => context,
                None => return newest,
            },
        };
        let index = (context / 2).wrapping_add(self.blocks[(context >> BLOCK_SHIFT) as usize].to_lockset) as usize;
        if index >= EPOCHS {
            self.locksets[index] = lockset;
            self.unlocks[index / EPOCHS].begin_epoch(index % EPOCHS);
        }
        let cursor = &mut self.cursors[thread.index()];
        (cursor.current, cursor.lockset, cursor.newest, cursor.epoch) = (context, lockset, context, epoch);
        cursor.first = if has_released { context } else { first };
        self.recent[slot] = context;
        context
    }

    /// The first context of a new block that begins with this epoch.
    #[cold]
    fn open(&mut self, thread: ThreadId, epoch: Epoch) -> Option<u32> {
        if self.blocks.len() >= self.limit {
            self.cut += 1;
            return None;
        }
        let (number, page) = (self.blocks.len() as u32, self.take_page());
        let half = number << (BLOCK_SHIFT - 1);
        self.blocks.push(Block {
            thread: thread.0,
            to_epoch: epoch.wrapping_sub(half),
            to_lockset: ((page * EPOCHS) as u32).wrapping_sub(half),
            next: 0,
        });
        let cursor = &mut self.cursors[thread.index()];
        let last = cursor.newest >> BLOCK_SHIFT;
        match last {
            0 => cursor.oldest = number,
            last => self.blocks[last as usize].next = number,
        }
        let before = core::mem::replace(&mut cursor.previous, last);
        if self.page_of(before) != 0 {
            self.retired.push_back(before);
        }
        Some(number << BLOCK_SHIFT)
    }

    /// The thread has ended. It keeps its last pages, since a thread that reads its values needs one of its unlocks.
    pub(crate) fn ended(&mut self, thread: ThreadId) {
        self.ended.push(thread);
    }

    /// All threads that have ended are ordered before whatever follows, so their last blocks may lose their pages too.
    pub(crate) fn all_joined(&mut self) {
        while let Some(thread) = self.ended.pop() {
            let cursor = self.cursors.get(thread.index()).copied().unwrap_or_default();
            for block in [cursor.previous, cursor.newest >> BLOCK_SHIFT] {
                if self.page_of(block) != 0 {
                    self.retired.push_back(block);
                }
            }
        }
    }

    fn take_page(&mut self) -> usize {
        if self.retired.len() < KEPT_BLOCKS && self.pages() < MAX_PAGES {
            self.locksets.resize(self.locksets.len() + EPOCHS, Lockset::UNKNOWN);
            self.unlocks.push(Unlocks::default());
            return self.pages() - 1;
        }
        let Some(number) = self.retired.pop_front() else { return 0 };
        let (page, block) = (self.page_of(number), &mut self.blocks[number as usize]);
        block.to_lockset = (number << (BLOCK_SHIFT - 1)).wrapping_neg();
        self.cursors[block.thread as usize].oldest = block.next;
        self.unlocks[page].clear();
        page
    }

    #[inline(always)]
    fn page_of(&self, block: u32) -> usize {
        (block << (BLOCK_SHIFT - 1)).wrapping_add(self.blocks[block as usize].to_lockset) as usize / EPOCHS
    }

    /// Where the thread's next unlock is kept, if anywhere.
    #[inline(always)]
    pub(crate) fn next_unlocks(&mut self, thread: ThreadId) -> Option<&mut Unlocks> {
        let page = self.page_of(self.cursors.get(thread.index())?.newest >> BLOCK_SHIFT);
        (page != 0).then(|| &mut self.unlocks[page])
    }

    /// The unlocks of a context's thread, page by page from that context's, each with the epoch of the page to begin at. If the
    /// context's page is gone, they are the oldest that are kept.
    #[inline(always)]
    pub(crate) fn unlocks_after(&self, context: u32) -> impl Iterator<Item = (&Unlocks, usize)> {
        let (mut block, mut offset) = (context >> BLOCK_SHIFT, context as usize / 2 % EPOCHS);
        if block != 0 && self.page_of(block) == 0 {
            (block, offset) = (self.cursors[self.blocks[block as usize].thread as usize].oldest, 0);
        }
        core::iter::from_fn(move || {
            let unlocks = (block != 0).then(|| &self.unlocks[self.page_of(block)])?;
            block = self.blocks[block as usize].next;
            Some((unlocks, core::mem::take(&mut offset)))
        })
    }
}
