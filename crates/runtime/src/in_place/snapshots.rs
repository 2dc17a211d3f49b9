//! Snapshots from which in-place runs can begin: the worker's initial state, states before `main`, which commands share, and states at the
//! end of recent start-ups.

use super::Layer;
use super::descriptors::Files;
use super::fibers::Fiber;
use super::mappings::Memory;
use super::pool::Pool;
use super::signals::Actions;
use crate::base::report;
use arrayvec::ArrayVec;
use core::arch::asm;

/// All snapshots of one kind (shared or not) are dropped when there are this many, or when they hold `MAX_BYTES` bytes.
const MAX_SNAPSHOTS: usize = 32;
const MAX_BYTES: u64 = 128 << 20;
/// The byte limit for snapshots in a checkpoint's worker. Each kind of run has such a worker, which keeps the set-ups of recent pytest
/// tests.
const MAX_CHECKPOINT_BYTES: u64 = 16 << 20;

#[derive(Clone, Copy)]
struct Snapshot {
    key: u64,
    /// Whether commands share this snapshot. A shared snapshot outlives the snapshots of start-ups, which use its pages.
    is_shared: bool,
    memory: Memory,
    main: Fiber,
    gs_base: u64,
    actions: Actions,
    files: Files,
    /// The contents of the record file at the time of the snapshot. Empty where the tool prepares that file.
    records: &'static [u8],
}

#[repr(C)]
pub struct Snapshots {
    /// The index of the snapshot that was restored or taken last.
    restored: usize,
    pub is_of_checkpoint: bool,
    first_pool: Pool,
    shared_pool: Pool,
    pool: Pool,
    /// All snapshots. The first, the worker's initial state, is never dropped.
    all: ArrayVec<Snapshot, { 2 * MAX_SNAPSHOTS }>,
}

impl Snapshots {
    /// The index of the snapshot with this key, or 0 (the worker's initial state) if there is none.
    pub fn index(&self, key: u64) -> usize {
        self.all.iter().position(|snapshot| snapshot.key == key).unwrap_or(0)
    }

    /// Drops snapshots if no further one of this kind (shared or not) fits. The current run's parent snapshot stays: it is the first or a
    /// shared one.
    fn make_room(&mut self, is_shared: bool) {
        let count = self.all.iter().filter(|one| one.is_shared == is_shared).count();
        let bytes = if is_shared { &self.shared_pool } else { &self.pool }.size();
        let max_bytes = if self.is_of_checkpoint {
            MAX_CHECKPOINT_BYTES
        } else {
            MAX_BYTES
        };
        if count < MAX_SNAPSHOTS && bytes <= max_bytes {
            return;
        }
        let parent = self.all[self.restored].key;
        self.all.retain(|one| one.key == 0 || one.is_shared && !is_shared);
        self.restored = self.index(parent);
        // SAFETY: the snapshots that used them are gone.
        unsafe {
            self.pool.clear();
            if is_shared {
                self.shared_pool.clear();
            }
        }
    }
}

impl Layer {
    fn snapshot(&mut self, key: u64, memory: Memory, files: Files, records: &'static [u8]) -> Snapshot {
        let gs_base;
        // SAFETY: the instruction exists wherever fibers do.
        unsafe { asm!("rdgsbase {}", out(reg) gs_base, options(nomem, nostack, preserves_flags)) };
        Snapshot {
            key,
            is_shared: true,
            memory,
            main: *self.fibers.main(),
            gs_base,
            actions: self.actions,
            files,
            records,
        }
    }

    pub(super) fn save_original(&mut self) {
        let snapshots = &mut self.snapshots;
        (snapshots.first_pool, snapshots.shared_pool, snapshots.pool) = (Pool::new(1), Pool::new(2), Pool::new(3));
        let on_stack = self.fibers.main().registers.stack_pointer();
        let memory = self.space.save_original(on_stack, &mut self.snapshots.first_pool);
        self.snapshots.first_pool.seal();
        let first = self.snapshot(0, memory, Files::default(), &[]);
        self.snapshots.all.push(first);
    }

    /// Takes a snapshot, unless the run has state that only the kernel holds.
    pub(super) fn save(&mut self, key: u64, is_shared: bool) {
        self.snapshots.make_room(is_shared);
        let Snapshots {
            shared_pool,
            pool,
            all,
            restored,
            ..
        } = &mut self.snapshots;
        let (pool, parent) = (if is_shared { shared_pool } else { pool }, &all[*restored].memory);
        let files = self.descriptors.save(pool).filter(|_| !self.fibers.has_created());
        if let Some((files, memory)) = files.and_then(|files| Some((files, self.space.save(pool, parent)?))) {
            let records = pool.keep(report::contents());
            pool.seal();
            let snapshot = self.snapshot(key, memory, files, records);
            self.snapshots.restored = self.snapshots.all.len();
            self.snapshots.all.push(Snapshot { is_shared, ..snapshot });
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
