//! Detector state for the assembly thunks of the first detection run, so that they can make the commonest shadow updates by themselves.

use crate::base::held::Shared;
use core::cell::Cell;
use deadheat_detect::{Block, Epoch, HappensBefore, Lockset};
use deadheat_model::ThreadId;

/// The detector state that assembly thunks read, mostly the running thread's. Valid in the first detection run while `context` is nonzero.
#[repr(C)]
pub struct View {
    /// The ID of the running thread's clock and lockset, which shadow cells are compared with. It is 0 in the second detection run, and
    /// `u32::MAX` in a run that detects races in a single pass.
    pub context: Cell<u32>,
    pub thread: Cell<u32>,
    pub lockset: Cell<Lockset>,
    /// No other thread has made an access since the running one entered a context (a clock and lockset) whose ID is above this value
    /// ([`deadheat_detect::Contexts::before_turn`]).
    pub before_turn: Cell<u32>,
    /// The first components of the running thread's vector clock. The field `threads` is their number.
    pub epochs: Cell<*const Epoch>,
    pub threads: Cell<u32>,
    /// Whether a thunk has handled a write that the detector has not been told of yet.
    pub has_written: Cell<bool>,
    pub blocks: Cell<*const Block>,
    pub locksets: Cell<*const Lockset>,
}

/// The detector state that the assembly thunks read for their fast paths.
pub static VIEW: Shared<View> = Shared(View {
    context: Cell::new(0),
    thread: Cell::new(0),
    lockset: Cell::new(Lockset::EMPTY),
    before_turn: Cell::new(0),
    epochs: Cell::new(core::ptr::null()),
    threads: Cell::new(0),
    has_written: Cell::new(false),
    blocks: Cell::new(core::ptr::null()),
    locksets: Cell::new(core::ptr::null()),
});

/// Publishes the addresses of the detector's tables to the thunks, at the start of the first detection run.
pub fn start(clocks: &mut HappensBefore) {
    let (blocks, locksets) = clocks.contexts().pin();
    VIEW.blocks.set(blocks.as_ptr());
    VIEW.locksets.set(locksets.as_ptr());
}

/// Publishes a thread's ID and clock to the thunks. Called when the thread starts to run or has synchronised with others.
#[inline]
pub fn set_thread(clocks: &mut HappensBefore, thread: ThreadId) {
    let epochs = clocks.first_epochs(thread);
    VIEW.thread.set(thread.0);
    VIEW.epochs.set(epochs.as_ptr());
    VIEW.threads.set(epochs.len() as u32);
}

/// Tells the detector if a thunk has handled a write. Must be called before the context changes or a lock is released.
#[inline(always)]
pub fn report_writes(clocks: &mut HappensBefore) {
    if VIEW.has_written.take() {
        clocks.wrote(VIEW.context.get());
    }
}
