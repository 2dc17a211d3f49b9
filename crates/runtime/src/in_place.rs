//! Runs in place: a *worker* process makes run after run, and restores its memory in between.
//!
//! Everything that a run changes must therefore be memory. So every system call comes here: those of the runtime directly, and all others
//! as a signal of syscall user dispatch ([`entry`]). Threads, signals and mappings are emulated, and harmless calls go on to the kernel
//! ([`calls`]). The C library's own thread code then runs on [`fibers`], so none of its data layouts need to be known.
//!
//! A call that cannot be undone *spends* the worker, which ends after the run. A call that needs kernel threads, or that is not
//! known, *abandons* the run before it takes effect, and the tool makes that run again in a forked process.
//!
//! The state of this layer lies outside the memory that is restored. The layer never allocates and is never entered twice.

mod calls;
mod control;
mod descriptors;
mod entry;
pub mod fibers;
mod mappings;
mod page_tables;
mod pages;
mod paths;
mod pool;
mod ranges;
mod shortcuts;
mod signals;
mod snapshots;

pub use control::RunExitReason;

use crate::base::sys::{self, sys};
use crate::thread::registers::{Registers, dh_exchange};
use control::{EMULATION_MEMORY_RANGE, control_block};
use core::ops::Range;
use core::sync::atomic::Ordering::Relaxed;

/// The addresses that command-line arguments point to while they are hidden from a run. Nothing is mapped there, so any use faults.
pub const HIDDEN_ARGV_TRAP_ADDRESSES: Range<u64> = 0x2fff_0000_0000..0x2fff_0010_0000;

const EMULATION_STACK_BYTES: usize = 64 << 10;

#[repr(C, align(64))]
struct EmulationStack([u8; EMULATION_STACK_BYTES]);

impl EmulationStack {
    fn top_address(&mut self) -> u64 {
        self.0.as_mut_ptr_range().end as u64
    }
}

/// All state of the layer that emulates system calls for in-place runs. It begins as zeroes; `become_worker` sets the fields that need other
/// values.
#[repr(C)]
pub struct EmulationLayer {
    /// The stack on which signal handlers and emulated calls run. An overflow would fault just below the layer's memory, [`EMULATION_MEMORY_RANGE`].
    call_stack: EmulationStack,
    driver_stack: EmulationStack,
    /// The process ID that runs see. It is that of the fork server, which the C library has stored.
    pid: i32,
    /// The error that the kernel returns for a `clone3` without arguments.
    clone3_error: isize,
    /// Whether the run descends from a start-up whose command-line arguments pointed to unmapped memory, so that it may still hold such
    /// pointers.
    had_hidden_arguments: bool,
    /// Whether the hiding of the command-line arguments (behind unmapped addresses) may be the cause if the run is abandoned now.
    lacks_arguments: bool,
    signal_actions: signals::SignalActionTable,
    descriptors: descriptors::RunDescriptors,
    shortcuts: shortcuts::SyscallPatcher,
    address_space: mappings::EmulatedAddressSpace,
    snapshots: snapshots::SnapshotStore,
    fibers: fibers::FiberTable,
}

const _: () =
    assert!(size_of::<EmulationLayer>() as u64 <= control::CONTROL_BLOCK_ADDRESS - EMULATION_MEMORY_RANGE.start);

/// Returns the state of the layer that emulates system calls.
///
/// # Safety
/// [`become_worker`] has succeeded, and no earlier reference is used after this one.
unsafe fn emulation_layer<'a>() -> &'a mut EmulationLayer {
    // SAFETY: the caller's promise.
    unsafe { &mut *(EMULATION_MEMORY_RANGE.start as *mut EmulationLayer) }
}

/// Whether this process is making a run in place: with emulated system calls, in a process that is restored and reused afterwards.
#[inline(always)]
pub fn is_on() -> bool {
    sys::IS_EMULATED.load(Relaxed)
}

/// What a worker process knows of the fork server that it was forked from.
#[derive(Clone, Copy)]
pub struct Origin {
    pid: i32,
    /// The address of the thread ID word that the kernel clears when the main thread ends.
    clear_tid_address: *mut i32,
    /// The process ID of the parent of both the server and the worker.
    parent: i32,
}

impl Origin {
    /// Describes the calling process as the origin of the workers that it forks.
    pub fn here() -> Origin {
        let mut id_word = core::ptr::null_mut();
        // SAFETY: the kernel writes a pointer, or refuses. Workers read this process's code, which Yama must allow.
        let parent = unsafe {
            let parent = sys!(libc::SYS_getppid) as i32;
            sys!(libc::SYS_prctl, libc::PR_GET_TID_ADDRESS, &raw mut id_word);
            sys!(libc::SYS_prctl, libc::PR_SET_PTRACER, parent);
            parent
        };
        let pid = sys::getpid();
        Origin {
            pid,
            clear_tid_address: id_word,
            parent,
        }
    }
}

/// The function that makes the runs of a worker, on a stack of its own.
pub type WorkerLoopFunction<T> = extern "C" fn(&mut T) -> !;

/// Makes this process a worker and calls `driver`. Returns true at the start of each run, and false if the system does not
/// support runs in place. The driver must copy its argument before it makes a run.
///
/// # Safety
/// The process has one thread, and was just forked from its origin.
pub unsafe fn become_worker<T>(
    origin: Origin,
    makes_one_run: bool,
    driver: WorkerLoopFunction<T>,
    argument: &mut T,
) -> bool {
    const EMULATION_MMAP_FLAGS: i32 =
        libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | libc::MAP_FIXED_NOREPLACE;
    let protection = libc::PROT_READ | libc::PROT_WRITE;
    // SAFETY: a new mapping that replaces nothing, and holds the state.
    unsafe {
        let mapped = sys!(
            libc::SYS_mmap,
            EMULATION_MEMORY_RANGE.start,
            EMULATION_MEMORY_RANGE.end - EMULATION_MEMORY_RANGE.start,
            protection,
            EMULATION_MMAP_FLAGS,
            -1i32,
            0usize
        );
        if mapped as u64 != EMULATION_MEMORY_RANGE.start || !Registers::can_be_exchanged() {
            return false;
        }
        control::init_control_block();
        let layer = emulation_layer();
        (layer.pid, layer.shortcuts) = (origin.pid, shortcuts::SyscallPatcher::new());
        layer.clone3_error = sys!(libc::SYS_clone3, 0usize, 0usize);
        layer.fibers.init_main_fiber(origin.pid, origin.clear_tid_address);
        layer.signal_actions.load_from_kernel();
        if !layer.address_space.read_initial_mappings(origin.pid)
            || !entry::enable_syscall_dispatch(&mut layer.call_stack, origin.parent)
        {
            return false;
        }
        if makes_one_run {
            layer.address_space.give_up_restoring();
        }
        layer.descriptors.init(layer.address_space.pages.tables.0);
        let frame = (layer.driver_stack.top_address() - 8) as *mut [u64; 8];
        let registers = &mut control_block().driver_registers;
        *registers = layer.fibers.main().registers;
        registers.begin_with(&mut *frame.sub(1), driver as usize, (&raw mut *argument).cast(), None);
        pause_for_snapshot();
    }
    true
}

/// Pauses the run, so that the worker's driver can take a snapshot. Returns at once, and again in each run that begins with that snapshot.
pub fn pause_for_snapshot() {
    sys::IS_EMULATED.store(false, Relaxed);
    // SAFETY: the driver's registers are saved while a run goes on.
    unsafe {
        let layer = emulation_layer();
        control_block().exit_reason = RunExitReason::Paused;
        dh_exchange(
            &raw mut layer.fibers.running_fiber().registers,
            &raw mut control_block().driver_registers,
            0,
        );
    }
    sys::IS_EMULATED.store(true, Relaxed);
}

/// The mapping that would contain an address in a forked run. `None` unless this is an in-place run whose mappings are emulated.
pub fn mapping(address: u64) -> Option<Range<u64>> {
    // SAFETY: a run is going on, and the layer is not entered.
    is_on()
        .then(|| unsafe { emulation_layer() }.address_space.mapping_containing(address))
        .flatten()
}

/// An eventfd with a zero count and a high descriptor number, if the worker has one for this in-place run.
pub fn event_descriptor() -> Option<i32> {
    // SAFETY: a run is going on, and the layer is not entered.
    let layer = is_on().then(|| unsafe { emulation_layer() })?;
    Some(layer.descriptors.signal_eventfd).filter(|fd| *fd >= 0 && !layer.address_space.is_unrestorable())
}

/// Calls `discard`, which discards several memory ranges and writes to none. An in-place run then checks the page fault count only once.
pub fn discarding(discard: impl FnOnce()) {
    if !is_on() {
        return discard();
    }
    sys::IS_EMULATED.store(false, Relaxed);
    // SAFETY: a run is going on, and the layer is not entered.
    let pages = unsafe { &mut emulation_layer().address_space.pages };
    pages.is_list_up_to_date = !pages.has_new_page_faults();
    sys::IS_EMULATED.store(true, Relaxed);
    discard();
    // SAFETY: as above.
    unsafe { emulation_layer().address_space.pages.is_list_up_to_date = false };
}

/// The handle through which a worker's driver, the loop that makes its runs, saves, restores and resumes the program.
pub struct InPlaceRunController(());

/// The side effects of a finished in-place run that the tool must know about.
pub struct RunSideEffects {
    /// Whether the run may have changed files or used the network.
    pub has_external_effects: bool,
    /// Whether the worker cannot make another run, or a new worker would be faster.
    pub should_replace_worker: bool,
}

impl InPlaceRunController {
    /// Creates the driver's handle and takes the first snapshot. All runs use `directory` for their outputs.
    ///
    /// # Safety
    /// The caller is the function that [`become_worker`] has called, and calls this once.
    pub unsafe fn new(directory: &'static [u8], is_of_checkpoint: bool) -> InPlaceRunController {
        let mut driver = InPlaceRunController(());
        driver.emulation_layer().descriptors.output_directory = directory;
        driver.emulation_layer().snapshots.is_of_checkpoint = is_of_checkpoint;
        driver.emulation_layer().take_initial_snapshot();
        driver
    }

    fn emulation_layer(&mut self) -> &mut EmulationLayer {
        // SAFETY: no run is going on.
        unsafe { emulation_layer() }
    }

    /// Whether the worker can make more than one run.
    pub fn can_make_more_runs(&mut self) -> bool {
        !self.emulation_layer().address_space.is_unrestorable()
    }

    /// Whether the worker has a snapshot, taken after the program's start-up, under this key.
    pub fn has_snapshot(&mut self, key: u64) -> bool {
        self.emulation_layer().snapshots.index_of_key(key) > 0
    }

    /// Restores the process to the snapshot with this key, or to the worker's initial snapshot if there is no such key.
    pub fn restore_snapshot(&mut self, key: u64) {
        self.emulation_layer().restore_snapshot(key);
    }

    /// The address of a byte that differs from the snapshot that was just restored, if there is one.
    pub fn find_unrestored_byte(&mut self) -> Option<u64> {
        self.emulation_layer().find_unrestored_byte()
    }

    /// Takes a snapshot of the paused run under `key`, if that is possible.
    pub fn save_snapshot(&mut self, key: u64) {
        self.emulation_layer().save_snapshot(key, false);
    }

    /// Takes a snapshot of a paused run that is about to get its command-line arguments, so that runs with different arguments can share
    /// it.
    pub fn save_snapshot_before_argv_is_set(&mut self, key: u64) {
        self.emulation_layer().save_snapshot(key, true);
        self.emulation_layer().lacks_arguments = false;
    }

    /// Sets whether the command-line arguments of the next run were hidden at some time, and whether they still are.
    pub fn set_argv_hidden(&mut self, were_hidden: bool, are_hidden: bool) {
        let layer = self.emulation_layer();
        (layer.had_hidden_arguments, layer.lacks_arguments) = (were_hidden, are_hidden);
    }

    /// Whether the run may have been abandoned because it used its command-line arguments while they were hidden behind unmapped addresses.
    pub fn is_argv_still_hidden(&mut self) -> bool {
        self.emulation_layer().lacks_arguments
    }

    /// Whether the last run has changed the working directory. The caller must then change it back.
    pub fn take_cwd_changed(&mut self) -> bool {
        core::mem::take(&mut self.emulation_layer().descriptors.has_changed_cwd)
    }

    /// Makes the file at this path, which ends in NUL, the standard input.
    pub fn set_stdin_path(&mut self, input: &'static [u8]) {
        self.emulation_layer().descriptors.set_stdin_path(input);
    }

    /// Runs the program until it pauses, ends or is abandoned, and returns which of those happened.
    pub fn resume_program(&mut self) -> RunExitReason {
        let layer = self.emulation_layer();
        // SAFETY: the main fiber is paused.
        unsafe {
            dh_exchange(
                &raw mut control_block().driver_registers,
                &raw mut layer.fibers.main().registers,
                0,
            );
            control_block().exit_reason
        }
    }

    /// Releases what the run has left open, as the end of a process would.
    pub fn clean_up_run(&mut self) -> RunSideEffects {
        let layer = self.emulation_layer();
        layer.descriptors.close_created_fds();
        layer.address_space.clean_up_run();
        RunSideEffects {
            has_external_effects: layer.descriptors.has_external_effects,
            should_replace_worker: layer.address_space.is_unrestorable()
                || layer.address_space.pages.is_slower_than_new_worker(),
        }
    }
}
