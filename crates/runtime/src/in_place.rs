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

pub use control::Event;

use crate::base::sys::{self, sys};
use crate::thread::registers::{Registers, dh_exchange};
use control::{OWN, control};
use core::ops::Range;
use core::sync::atomic::Ordering::Relaxed;

/// The addresses that command-line arguments point to while they are hidden from a run. Nothing is mapped there, so any use faults.
pub const HIDDEN_ARGUMENTS: Range<u64> = 0x2fff_0000_0000..0x2fff_0010_0000;

const STACK_SIZE: usize = 64 << 10;

#[repr(C, align(64))]
struct Stack([u8; STACK_SIZE]);

impl Stack {
    fn top(&mut self) -> u64 {
        self.0.as_mut_ptr_range().end as u64
    }
}

/// All state of the layer that emulates system calls for in-place runs. It begins as zeroes; `start` sets the fields that need other
/// values.
#[repr(C)]
pub struct Layer {
    /// The stack of signal handlers and of emulated calls. Its overflow would fault below [`OWN`].
    call_stack: Stack,
    driver_stack: Stack,
    /// The process ID that runs see. It is that of the fork server, which the C library has stored.
    pid: i32,
    /// The error that the kernel returns for a `clone3` without arguments.
    clone3_error: isize,
    /// Whether the run descends from one whose command-line arguments were hidden, so that it may hold pointers to those.
    had_hidden_arguments: bool,
    /// Whether hidden command-line arguments may be the cause if the run is abandoned now.
    lacks_arguments: bool,
    actions: signals::Actions,
    descriptors: descriptors::Descriptors,
    shortcuts: shortcuts::Shortcuts,
    space: mappings::AddressSpace,
    snapshots: snapshots::Snapshots,
    fibers: fibers::Fibers,
}

const _: () = assert!(size_of::<Layer>() as u64 <= control::CONTROL_AT - OWN.start);

/// Returns the state of the layer that emulates system calls.
///
/// # Safety
/// [`start`] has succeeded, and no earlier reference is used after this one.
unsafe fn layer<'a>() -> &'a mut Layer {
    // SAFETY: the caller's promise.
    unsafe { &mut *(OWN.start as *mut Layer) }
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
    id_word: *mut i32,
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
        Origin { pid, id_word, parent }
    }
}

/// The function that makes the runs of a worker, on a stack of its own.
pub type DriverFunction<T> = extern "C" fn(&mut T) -> !;

/// Makes this process a worker and calls `driver`. Returns true at the start of each run, and false if the system does not
/// support runs in place. The driver must copy its argument before it makes a run.
///
/// # Safety
/// The process has one thread, and was just forked from its origin.
pub unsafe fn start<T>(origin: Origin, makes_one_run: bool, driver: DriverFunction<T>, argument: &mut T) -> bool {
    const FLAGS: i32 = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | libc::MAP_FIXED_NOREPLACE;
    let protection = libc::PROT_READ | libc::PROT_WRITE;
    // SAFETY: a new mapping that replaces nothing, and holds the state.
    unsafe {
        let mapped = sys!(
            libc::SYS_mmap,
            OWN.start,
            OWN.end - OWN.start,
            protection,
            FLAGS,
            -1i32,
            0usize
        );
        if mapped as u64 != OWN.start || !Registers::can_be_exchanged() {
            return false;
        }
        control::start();
        let layer = layer();
        (layer.pid, layer.shortcuts) = (origin.pid, shortcuts::Shortcuts::new());
        layer.clone3_error = sys!(libc::SYS_clone3, 0usize, 0usize);
        layer.fibers.start(origin.pid, origin.id_word);
        layer.actions.start();
        if !layer.space.start(origin.pid) || !entry::start(&mut layer.call_stack, origin.parent) {
            return false;
        }
        if makes_one_run {
            layer.space.spend();
        }
        layer.descriptors.start(layer.space.pages.tables.0);
        let frame = (layer.driver_stack.top() - 8) as *mut [u64; 8];
        let registers = &mut control().driver;
        *registers = layer.fibers.main().registers;
        registers.begin_with(&mut *frame.sub(1), driver as usize, (&raw mut *argument).cast(), None);
        pause();
    }
    true
}

/// Pauses the run, so that the worker's driver can take a snapshot. Returns at once, and again in each run that begins with that snapshot.
pub fn pause() {
    sys::IS_EMULATED.store(false, Relaxed);
    // SAFETY: the driver's registers are saved while a run goes on.
    unsafe {
        let layer = layer();
        control().event = Event::Paused;
        dh_exchange(&raw mut layer.fibers.running().registers, &raw mut control().driver, 0);
    }
    sys::IS_EMULATED.store(true, Relaxed);
}

/// The mapping that would contain an address in a forked run. `None` unless this is an in-place run whose mappings are emulated.
pub fn mapping(address: u64) -> Option<Range<u64>> {
    // SAFETY: a run is going on, and the layer is not entered.
    is_on().then(|| unsafe { layer() }.space.mapping(address)).flatten()
}

/// An eventfd with a zero count and a high descriptor number, if the worker has one for this in-place run.
pub fn event_descriptor() -> Option<i32> {
    // SAFETY: a run is going on, and the layer is not entered.
    let layer = is_on().then(|| unsafe { layer() })?;
    Some(layer.descriptors.event).filter(|fd| *fd >= 0 && !layer.space.is_spent())
}

/// Calls `discard`, which discards several memory ranges and writes to none. An in-place run then checks the page fault count only once.
pub fn discarding(discard: impl FnOnce()) {
    if !is_on() {
        return discard();
    }
    sys::IS_EMULATED.store(false, Relaxed);
    // SAFETY: a run is going on, and the layer is not entered.
    let pages = unsafe { &mut layer().space.pages };
    pages.is_current = !pages.has_faulted();
    sys::IS_EMULATED.store(true, Relaxed);
    discard();
    // SAFETY: as above.
    unsafe { layer().space.pages.is_current = false };
}

/// The handle through which a worker's driver, the loop that makes its runs, saves, restores and resumes the program.
pub struct Driver(());

/// What the tool must know of a run that has ended.
pub struct Effects {
    /// Whether the run may have changed files or used the network.
    pub is_outside: bool,
    /// Whether the worker cannot make another run, or a new worker would be faster.
    pub is_spent: bool,
}

impl Driver {
    /// Creates the driver's handle and takes the first snapshot. All runs use `directory` for their outputs.
    ///
    /// # Safety
    /// The caller is the function that [`start`] has called, and calls this once.
    pub unsafe fn new(directory: &'static [u8], is_of_checkpoint: bool) -> Driver {
        let mut driver = Driver(());
        driver.layer().descriptors.directory = directory;
        driver.layer().snapshots.is_of_checkpoint = is_of_checkpoint;
        driver.layer().save_original();
        driver
    }

    fn layer(&mut self) -> &mut Layer {
        // SAFETY: no run is going on.
        unsafe { layer() }
    }

    /// Whether the worker can make more than one run.
    pub fn can_restore(&mut self) -> bool {
        !self.layer().space.is_spent()
    }

    /// Whether there is a snapshot of the start-up with this key.
    pub fn has_snapshot(&mut self, key: u64) -> bool {
        self.layer().snapshots.index(key) > 0
    }

    /// Restores the snapshot with this key, or else the first one.
    pub fn restore(&mut self, key: u64) {
        self.layer().restore(key);
    }

    /// The address of a byte that differs from the snapshot that was just restored, if there is one.
    pub fn difference(&mut self) -> Option<u64> {
        self.layer().difference()
    }

    /// Takes a snapshot of the paused run under `key`, if that is possible.
    pub fn save(&mut self, key: u64) {
        self.layer().save(key, false);
    }

    /// Takes a snapshot of a paused run that is about to get its command-line arguments, so that runs with different arguments can share
    /// it.
    pub fn save_shared(&mut self, key: u64) {
        self.layer().save(key, true);
        self.layer().lacks_arguments = false;
    }

    /// Sets whether the command-line arguments of the next run were hidden at some time, and whether they still are.
    pub fn watch_arguments(&mut self, were_hidden: bool, are_hidden: bool) {
        let layer = self.layer();
        (layer.had_hidden_arguments, layer.lacks_arguments) = (were_hidden, are_hidden);
    }

    /// Whether the run may have been abandoned because its arguments were hidden.
    pub fn may_need_arguments(&mut self) -> bool {
        self.layer().lacks_arguments
    }

    /// Whether the last run has changed the working directory. The caller must then change it back.
    pub fn take_move(&mut self) -> bool {
        core::mem::take(&mut self.layer().descriptors.has_moved)
    }

    /// Makes the file at this path, which ends in NUL, the standard input.
    pub fn set_input(&mut self, input: &'static [u8]) {
        self.layer().descriptors.set_input(input);
    }

    /// Runs the program until it pauses, ends or is abandoned, and returns which of those happened.
    pub fn resume(&mut self) -> Event {
        let layer = self.layer();
        // SAFETY: the main fiber is paused.
        unsafe {
            dh_exchange(&raw mut control().driver, &raw mut layer.fibers.main().registers, 0);
            control().event
        }
    }

    /// Releases what the run has left open, as the end of a process would.
    pub fn conclude(&mut self) -> Effects {
        let layer = self.layer();
        layer.descriptors.close_created();
        layer.space.conclude();
        Effects {
            is_outside: layer.descriptors.has_reached_outside,
            is_spent: layer.space.is_spent() || layer.space.pages.is_wasteful(),
        }
    }
}
