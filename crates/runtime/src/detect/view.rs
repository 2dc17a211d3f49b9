//! What the thunks know of the detector in run 1, so that they make the commonest steps of a granule by themselves.

use crate::base::held::Shared;
use core::cell::Cell;
use deadheat_detect::{Block, Epoch, HappensBefore, Lockset};
use deadheat_model::ThreadId;

/// Most of it is of the running thread. It is valid in run 1, while the context is not 0.
#[repr(C)]
pub struct View {
    /// The context that cells are compared with. It is 0 in run 2, and `u32::MAX` in an observed run.
    pub context: Cell<u32>,
    pub thread: Cell<u32>,
    pub lockset: Cell<Lockset>,
    /// See [`deadheat_detect::Contexts::before_turn`].
    pub before_turn: Cell<u32>,
    /// The first components of the thread's clock, and their number.
    pub epochs: Cell<*const Epoch>,
    pub threads: Cell<u32>,
    /// A thunk has made a write that the detector does not know of.
    pub has_written: Cell<bool>,
    pub blocks: Cell<*const Block>,
    pub locksets: Cell<*const Lockset>,
}

/// See the module.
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

/// Run 1 begins.
pub fn start(clocks: &mut HappensBefore) {
    let (blocks, locksets) = clocks.contexts().pin();
    VIEW.blocks.set(blocks.as_ptr());
    VIEW.locksets.set(locksets.as_ptr());
}

/// This thread runs, or has learned of others.
#[inline]
pub fn set_thread(clocks: &mut HappensBefore, thread: ThreadId) {
    let epochs = clocks.first_epochs(thread);
    VIEW.thread.set(thread.0);
    VIEW.epochs.set(epochs.as_ptr());
    VIEW.threads.set(epochs.len() as u32);
}

/// Tells the detector if a thunk has made a write. That is due before the context changes or a lock is released.
#[inline(always)]
pub fn report_writes(clocks: &mut HappensBefore) {
    if VIEW.has_written.take() {
        clocks.wrote(VIEW.context.get());
    }
}
