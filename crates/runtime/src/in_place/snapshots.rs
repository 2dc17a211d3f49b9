//! The states with which runs in place can begin: the worker's first, and those at the end of recent start-ups.

use super::Layer;
use super::descriptors::Files;
use super::fibers::Fiber;
use super::mappings::Memory;
use super::pool::Pool;
use super::signals::Actions;
use crate::base::report;
use arrayvec::ArrayVec;
use core::arch::asm;

/// All snapshots of start-ups are dropped when there are this many, or when they hold this many bytes.
const MAX_SNAPSHOTS: usize = 64;
const MAX_BYTES: u64 = 64 << 20;

#[derive(Clone, Copy)]
struct Snapshot {
    key: u64,
    memory: Memory,
    main: Fiber,
    gs_base: u64,
    actions: Actions,
    files: Files,
    /// The record file as far as it is written. It is empty where the tool prepares that file.
    records: &'static [u8],
}

#[repr(C)]
pub struct Snapshots {
    /// The index of the one that was restored last.
    restored: usize,
    first_pool: Pool<1>,
    pool: Pool<2>,
    /// The first one is never dropped.
    all: ArrayVec<Snapshot, MAX_SNAPSHOTS>,
}

impl Snapshots {
    /// The index of the snapshot with this key, or of the first one.
    pub fn index(&self, key: u64) -> usize {
        self.all.iter().position(|snapshot| snapshot.key == key).unwrap_or(0)
    }
}

impl Layer {
    fn snapshot(&mut self, key: u64, memory: Memory, files: Files, records: &'static [u8]) -> Snapshot {
        let gs_base;
        // SAFETY: the instruction exists wherever fibers do.
        unsafe { asm!("rdgsbase {}", out(reg) gs_base, options(nomem, nostack, preserves_flags)) };
        Snapshot {
            key,
            memory,
            main: *self.fibers.main(),
            gs_base,
            actions: self.actions,
            files,
            records,
        }
    }

    pub(super) fn save_original(&mut self) {
        let on_stack = self.fibers.main().registers.stack_pointer();
        let memory = self.space.save_original(on_stack, &mut self.snapshots.first_pool);
        self.snapshots.first_pool.seal();
        let first = self.snapshot(0, memory, Files::default(), &[]);
        self.snapshots.all.push(first);
    }

    /// Takes a snapshot, unless the run has state that only the kernel holds.
    pub(super) fn save(&mut self, key: u64) {
        let Snapshots { pool, all, .. } = &mut self.snapshots;
        if all.is_full() || pool.size() > MAX_BYTES {
            all.truncate(1);
            // SAFETY: the snapshots that used it are gone.
            unsafe { pool.clear() };
        }
        let files = self.descriptors.save(pool).filter(|_| !self.fibers.has_created());
        if let Some((files, memory)) = files.and_then(|files| Some((files, self.space.save(pool)?))) {
            let records = pool.keep(report::contents());
            pool.seal();
            let snapshot = self.snapshot(key, memory, files, records);
            self.snapshots.all.push(snapshot);
        }
    }

    pub(super) fn restore(&mut self, key: u64) {
        self.snapshots.restored = self.snapshots.index(key);
        let snapshot = &self.snapshots.all[self.snapshots.restored];
        self.space.restore(&snapshot.memory);
        self.fibers.reset(snapshot.main);
        self.actions = snapshot.actions;
        self.descriptors.restore(&snapshot.files);
        report::set_contents(snapshot.records);
        // SAFETY: the base that the run had then.
        unsafe { asm!("wrgsbase {}", in(reg) snapshot.gs_base, options(nomem, nostack, preserves_flags)) };
    }

    pub(super) fn difference(&mut self) -> Option<u64> {
        self.space
            .difference(&self.snapshots.all[self.snapshots.restored].memory)
    }
}
