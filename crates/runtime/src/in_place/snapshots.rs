//! Snapshots from which in-place runs can begin: the worker's initial state, states before `main`, which runs with different command lines
//! share, and states at the end of the program's recent start-ups.

use super::EmulationLayer;
use super::descriptors::StdioSnapshot;
use super::fibers::Fiber;
use super::mappings::MemorySnapshot;
use super::pool::SnapshotArena;
use super::signals::SignalActionTable;
use crate::base::report;
use arrayvec::ArrayVec;
use core::arch::asm;

/// All snapshots of one kind (shared between command lines, or not) are dropped when there are this many, or when they hold `MAX_SNAPSHOT_BYTES`
/// bytes.
const MAX_SNAPSHOTS: usize = 32;
const MAX_SNAPSHOT_BYTES: u64 = 128 << 20;
/// The byte limit for snapshots in a worker that was forked from a checkpoint (a process paused after a long start-up). Each kind of run
/// has such a worker, which keeps the set-ups of recent pytest tests.
const MAX_CHECKPOINT_SNAPSHOT_BYTES: u64 = 16 << 20;

#[derive(Clone, Copy)]
struct ProcessSnapshot {
    key: u64,
    /// Whether runs with different command lines share this snapshot. A shared snapshot outlives the snapshots of start-ups, which use its
    /// pages.
    is_shared: bool,
    memory: MemorySnapshot,
    main: Fiber,
    gs_base: u64,
    actions: SignalActionTable,
    files: StdioSnapshot,
    /// The contents of the record file at the time of the snapshot. Empty where the tool prepares that file.
    records: &'static [u8],
}

#[repr(C)]
pub struct SnapshotStore {
    /// The index of the snapshot that was restored or taken last.
    current_index: usize,
    pub is_of_checkpoint: bool,
    first_pool: SnapshotArena,
    shared_pool: SnapshotArena,
    pool: SnapshotArena,
    /// All snapshots. The first, the worker's initial state, is never dropped.
    all: ArrayVec<ProcessSnapshot, { 2 * MAX_SNAPSHOTS }>,
}

impl SnapshotStore {
    /// The index of the snapshot with this key, or 0 (the worker's initial state) if there is none.
    pub fn index_of_key(&self, key: u64) -> usize {
        self.all.iter().position(|snapshot| snapshot.key == key).unwrap_or(0)
    }

    /// Drops snapshots if no further one of this kind (shared between command lines, or not) fits. The snapshot from which the current run
    /// began stays: it is the initial or a shared one.
    fn evict_snapshots_if_full(&mut self, is_shared: bool) {
        let count = self.all.iter().filter(|one| one.is_shared == is_shared).count();
        let bytes = if is_shared { &self.shared_pool } else { &self.pool }.allocated_bytes();
        let max_bytes = if self.is_of_checkpoint {
            MAX_CHECKPOINT_SNAPSHOT_BYTES
        } else {
            MAX_SNAPSHOT_BYTES
        };
        if count < MAX_SNAPSHOTS && bytes <= max_bytes {
            return;
        }
        let parent = self.all[self.current_index].key;
        self.all.retain(|one| one.key == 0 || one.is_shared && !is_shared);
        self.current_index = self.index_of_key(parent);
        // SAFETY: the snapshots that used them are gone.
        unsafe {
            self.pool.clear();
            if is_shared {
                self.shared_pool.clear();
            }
        }
    }
}

impl EmulationLayer {
    fn assemble_snapshot(
        &mut self,
        key: u64,
        memory: MemorySnapshot,
        files: StdioSnapshot,
        records: &'static [u8],
    ) -> ProcessSnapshot {
        let gs_base;
        // SAFETY: the instruction exists wherever fibers do.
        unsafe { asm!("rdgsbase {}", out(reg) gs_base, options(nomem, nostack, preserves_flags)) };
        ProcessSnapshot {
            key,
            is_shared: true,
            memory,
            main: *self.fibers.main(),
            gs_base,
            actions: self.signal_actions,
            files,
            records,
        }
    }

    pub(super) fn take_initial_snapshot(&mut self) {
        let snapshots = &mut self.snapshots;
        (snapshots.first_pool, snapshots.shared_pool, snapshots.pool) =
            (SnapshotArena::new(1), SnapshotArena::new(2), SnapshotArena::new(3));
        let on_stack = self.fibers.main().registers.stack_pointer();
        let memory = self
            .address_space
            .take_initial_snapshot(on_stack, &mut self.snapshots.first_pool);
        self.snapshots.first_pool.make_read_only();
        let first = self.assemble_snapshot(0, memory, StdioSnapshot::default(), &[]);
        self.snapshots.all.push(first);
    }

    /// Takes a snapshot, unless the run has state that only the kernel holds.
    pub(super) fn save_snapshot(&mut self, key: u64, is_shared: bool) {
        self.snapshots.evict_snapshots_if_full(is_shared);
        let SnapshotStore {
            shared_pool,
            pool,
            all,
            current_index: restored,
            ..
        } = &mut self.snapshots;
        let (pool, parent) = (if is_shared { shared_pool } else { pool }, &all[*restored].memory);
        let files = self
            .descriptors
            .snapshot_stdio(pool)
            .filter(|_| !self.fibers.has_created_thread());
        if let Some((files, memory)) =
            files.and_then(|files| Some((files, self.address_space.snapshot_memory(pool, parent)?)))
        {
            let records = pool.store_copy(report::contents());
            pool.make_read_only();
            let snapshot = self.assemble_snapshot(key, memory, files, records);
            self.snapshots.current_index = self.snapshots.all.len();
            self.snapshots.all.push(ProcessSnapshot { is_shared, ..snapshot });
        }
    }

    pub(super) fn restore_snapshot(&mut self, key: u64) {
        self.snapshots.current_index = self.snapshots.index_of_key(key);
        let snapshot = &self.snapshots.all[self.snapshots.current_index];
        self.address_space.restore_memory(&snapshot.memory);
        self.fibers.reset_to_main_fiber(snapshot.main);
        self.signal_actions = snapshot.actions;
        self.descriptors.restore_stdio(&snapshot.files);
        report::set_contents(snapshot.records);
        // SAFETY: the base that the run had then.
        unsafe { asm!("wrgsbase {}", in(reg) snapshot.gs_base, options(nomem, nostack, preserves_flags)) };
    }

    pub(super) fn find_unrestored_byte(&mut self) -> Option<u64> {
        self.address_space
            .find_unrestored_byte(&self.snapshots.all[self.snapshots.current_index].memory)
    }
}
