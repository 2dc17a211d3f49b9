//! The store buffers of x86-64.
//!
//! A store counts as buffered until the execution needs it in memory: its thread makes a fence, another thread reads it, or a
//! later store to its location or of its thread must be in memory.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use deadheat_model::ThreadId;

/// The maximum number of stores in one thread's store buffer.
const MAX_BUFFERED_STORES: usize = 32;

/// A store: its thread, and its number among that thread's stores, from 1.
pub(crate) type StoreId = (ThreadId, u64);

#[derive(Clone, Default)]
struct ThreadStoreBuffer {
    /// The number of the thread's last store that has left the buffer and reached memory.
    drained: u64,
    /// For each store that is still buffered, oldest first, the store that it overwrites.
    overwritten: VecDeque<Option<StoreId>>,
}

#[derive(Clone, Default)]
pub(crate) struct StoreBuffers(Vec<ThreadStoreBuffer>);

impl StoreBuffers {
    pub fn buffer_store(&mut self, thread: ThreadId, overwrites: Option<StoreId>) -> StoreId {
        if self.0.len() <= thread.index() {
            self.0.resize_with(thread.index() + 1, ThreadStoreBuffer::default);
        }
        let buffer = &mut self.0[thread.index()];
        buffer.overwritten.push_back(overwrites);
        let (oldest, count) = (buffer.drained + 1, buffer.overwritten.len());
        if count > MAX_BUFFERED_STORES {
            self.flush_up_to_store((thread, oldest));
        }
        (thread, oldest + count as u64 - 1)
    }

    pub fn is_still_buffered(&self, (thread, number): StoreId) -> bool {
        self.0.get(thread.index()).is_some_and(|buffer| number > buffer.drained)
    }

    /// Moves a store from its store buffer to memory, together with all stores that must reach memory before it.
    pub fn flush_up_to_store(&mut self, store: StoreId) {
        if !self.is_still_buffered(store) {
            return;
        }
        let (mut first, mut due) = (Some(store), Vec::new());
        while let Some((thread, number)) = first.take().or_else(|| due.pop()) {
            let buffer = &mut self.0[thread.index()];
            while buffer.drained < number
                && let Some(overwritten) = buffer.overwritten.pop_front()
            {
                buffer.drained += 1;
                // The thread's own earlier stores are in memory by now.
                due.extend(overwritten.filter(|(writer, _)| *writer != thread));
            }
        }
    }

    /// Whether `store` stays buffered when the thread's next store, which overwrites `overwrites`, is written to memory.
    pub fn can_overtake(&self, store: StoreId, thread: ThreadId, overwrites: Option<StoreId>) -> bool {
        let mut buffers = self.clone();
        let next = buffers.buffer_store(thread, overwrites);
        buffers.flush_up_to_store(next);
        buffers.is_still_buffered(store)
    }

    pub fn flush_thread_buffer(&mut self, thread: ThreadId) {
        self.flush_up_to_store((thread, u64::MAX));
    }
}
