//! A worker: a fork of a server that makes runs [in place](crate::in_place). [`deadheat_wire::worker`] describes its messages.

use super::command::Command;
use crate::base::held::Shared;
use crate::base::sys::{exit_group, sys};
use crate::base::{real, report, settings};
use crate::in_place::{self, Driver, Event, Origin};
use crate::process::arguments;
use core::cell::Cell;
use core::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use deadheat_wire::worker::{COMMAND_AT, MAILBOX_FILE, Mailbox, PLAN_AT, TOOLS_TURN, WORKERS_TURN, answer, request};

/// The address at which the mailbox file shared with the tool is mapped, far from the program's mappings.
const MAILBOX_AT: usize = 0x1300_6000_0000;

/// Whether a snapshot is due at the end of this run's start-up. Until then the run follows the start-up's plan, and afterwards its own.
static AWAITS_SNAPSHOT: Shared<Cell<bool>> = Shared::cell(false);

/// Whether this run hides its arguments until `main`, and leaves a snapshot from before that point for other commands to share.
static SHARES_START: Shared<Cell<bool>> = Shared::cell(false);

/// The data that a worker process gets from the server that forks it.
pub struct Setup {
    pub origin: Origin,
    pub directory: &'static [u8],
    /// The arguments and environment to replace for each run. `None` in a checkpoint's worker, which has mapped the record file already.
    pub command: Option<Command>,
}

fn mailbox() -> &'static Mailbox {
    // SAFETY: only a worker calls this, and it has mapped the file.
    unsafe { &*(MAILBOX_AT as *const Mailbox) }
}

fn part(at: usize, len: u32) -> &'static [u8] {
    // SAFETY: a part of the file that the tool has written, and leaves alone during a run.
    unsafe { core::slice::from_raw_parts((MAILBOX_AT + at) as *const u8, len as usize) }
}

/// The encoded plan of this run, if it is made in place.
pub fn plan() -> Option<&'static [u8]> {
    in_place::is_on().then(|| part(PLAN_AT, mailbox().plan_len.load(Relaxed)))
}

/// Whether a snapshot is to be taken at the end of this run's start-up, so that later runs can begin there.
pub fn awaits_snapshot() -> bool {
    AWAITS_SNAPSHOT.get()
}

/// Whether a snapshot is to be taken before `main`, so that runs with other arguments can begin there.
pub fn shares_start() -> bool {
    SHARES_START.get()
}

/// Takes the snapshot before `main` if the arguments are hidden. Returns true in each run that continues from it, which must then load its
/// own plan.
pub fn take_shared_snapshot() -> bool {
    let is_wanted = arguments::are_hidden();
    if is_wanted {
        in_place::pause();
        arguments::reveal(command().1);
    }
    is_wanted
}

/// The path of the run's standard input, and the strings of its arguments and environment, as the tool has sent them.
fn command() -> (&'static [u8], &'static [u8]) {
    let command = part(COMMAND_AT, mailbox().command_len.load(Relaxed));
    command.split_at(command.iter().position(|byte| *byte == 0).map_or(0, |at| at + 1))
}

/// Takes the snapshot at the end of the start-up if one is due. Returns true in each run that continues from it, which must then load its
/// own plan.
pub fn take_snapshot() -> bool {
    let is_wanted = AWAITS_SNAPSHOT.take();
    if is_wanted {
        in_place::pause();
    }
    is_wanted
}

/// Makes this process a worker. Returns at the start of each run.
///
/// # Safety
/// This process was just forked from the server.
pub unsafe fn begin(mut setup: Setup) {
    let path = |name: &str| [setup.directory, b"/", name.as_bytes(), b"\0"].concat();
    // SAFETY: a terminated path, and a new mapping that replaces nothing.
    let mapped = unsafe {
        let fd = sys!(
            libc::SYS_open,
            path(MAILBOX_FILE).as_ptr(),
            libc::O_RDWR | libc::O_CLOEXEC
        );
        let size = sys!(libc::SYS_lseek, fd, 0i64, libc::SEEK_END);
        let (protection, flags) = (
            libc::PROT_READ | libc::PROT_WRITE,
            libc::MAP_SHARED | libc::MAP_FIXED_NOREPLACE,
        );
        let mapped = sys!(libc::SYS_mmap, MAILBOX_AT, size, protection, flags, fd, 0usize);
        sys!(libc::SYS_close, fd);
        mapped
    };
    if mapped != MAILBOX_AT as isize || setup.command.is_some() && !report::map(&path("record")) {
        exit_group(settings::REFUSED);
    }
    crate::memory::shared_rules::create();
    let makes_one_run = mailbox().flags.load(Relaxed) & request::ONE_RUN != 0;
    // SAFETY: the caller's promise.
    if !unregister_sequences() || !unsafe { in_place::start(setup.origin, makes_one_run, drive, &mut setup) } {
        reply(answer::UNSUPPORTED | answer::SPENT, 0);
    }
}

/// Unregisters the C library's area for restartable sequences, which the kernel may write at any time. Returns false if it stays
/// registered.
fn unregister_sequences() -> bool {
    const UNREGISTER: i32 = 1;
    const SIGNATURE: u32 = 0x5305_3053;
    // A failed look-up would leave a message for the program's `dlerror`.
    if !real::has_glibc(b"2.35") {
        return true;
    }
    // SAFETY: two constants of the C library, and the area that they describe.
    unsafe {
        let (offset, size) = (
            real::find(c"__rseq_offset") as *const i64,
            real::find(c"__rseq_size") as *const u32,
        );
        let area = crate::memory::stack::thread_pointer().wrapping_add_signed(*offset);
        *size == 0 || sys!(libc::SYS_rseq, area, (*size).max(32), UNREGISTER, SIGNATURE) == 0
    }
}

/// Sends an answer to the tool, and waits for the next request. Exits instead if the answer says that the worker cannot be reused.
fn reply(flags: u32, result: u64) {
    let mailbox = mailbox();
    mailbox.flags.store(flags, Relaxed);
    mailbox.result.store(result, Relaxed);
    mailbox.turn.store(TOOLS_TURN, Release);
    // SAFETY: a word of the shared file.
    unsafe { sys!(libc::SYS_futex, mailbox.turn.as_ptr(), libc::FUTEX_WAKE, 1i32) };
    if flags & answer::SPENT != 0 {
        exit_group(0);
    }
    while mailbox.turn.load(Acquire) != WORKERS_TURN {
        // SAFETY: as above.
        unsafe {
            sys!(
                libc::SYS_futex,
                mailbox.turn.as_ptr(),
                libc::FUTEX_WAIT,
                TOOLS_TURN,
                0usize
            )
        };
    }
}

extern "C" fn drive(setup: &mut Setup) -> ! {
    // SAFETY: this is the driver's function.
    let mut driver = unsafe { Driver::new(setup.directory, setup.command.is_none()) };
    // SAFETY: a copy outside the restored memory. The original is never used again.
    let mut setup = unsafe { core::ptr::read(setup) };
    reply(if driver.can_restore() { 0 } else { answer::NO_SNAPSHOT }, 0);
    let mut working_directory = [0u8; libc::PATH_MAX as usize];
    // SAFETY: a buffer of that size.
    unsafe {
        sys!(
            libc::SYS_getcwd,
            working_directory.as_mut_ptr(),
            working_directory.len()
        )
    };
    loop {
        let (flags, result) = run(&mut driver, &mut setup, &working_directory);
        reply(flags, result);
    }
}

/// Makes the run that the tool has asked for, and returns the answer.
fn run(driver: &mut Driver, setup: &mut Setup, working_directory: &[u8]) -> (u32, u64) {
    let (asked, (input, strings)) = (mailbox().flags.load(Relaxed), command());
    let (key, shared_key) = (mailbox().key.load(Relaxed), mailbox().shared_key.load(Relaxed));
    let has_moved = driver.take_move();
    if has_moved || asked & request::NEW_FILES != 0 {
        // SAFETY: a terminated path.
        let has_entered = unsafe { sys!(libc::SYS_chdir, working_directory.as_ptr()) } == 0;
        if has_moved && !has_entered {
            exit_group(settings::REFUSED);
        }
    }
    if asked & request::NEW_COMMAND != 0 {
        driver.set_input(input);
        // SAFETY: the tool sends only commands of the server's shape.
        let tell = |own: &mut Command| unsafe { own.tell_kernel(strings) };
        if !setup.command.as_mut().is_none_or(tell) {
            exit_group(settings::REFUSED);
        }
    }
    let mut is_past_start_up = driver.has_snapshot(key);
    let latest = [key, shared_key].into_iter().find(|key| driver.has_snapshot(*key));
    driver.restore(latest.unwrap_or(0));
    if let Some(address) = (asked & request::CHECK != 0).then(|| driver.difference()).flatten() {
        return (answer::DIFFERS | answer::SPENT, address);
    }
    if let Some(own) = setup.command.as_mut().filter(|_| latest.is_none()) {
        // SAFETY: as above.
        unsafe { own.place(strings) };
        SHARES_START.set(shared_key != 0);
    }
    AWAITS_SNAPSHOT.set(key != 0 && !is_past_start_up);
    driver.watch_arguments(shared_key != 0, shared_key != 0 && latest.is_none());
    let status = loop {
        match driver.resume() {
            Event::Paused if arguments::are_hidden() => driver.save_shared(shared_key),
            Event::Paused => {
                driver.save(key);
                is_past_start_up = true;
            }
            Event::Ended(status) => break status,
            Event::Abandoned(call) => {
                let flags = answer::ABANDONED | answer::OUTSIDE | answer::SPENT;
                let own = if driver.may_need_arguments() {
                    answer::NEEDS_ARGUMENTS
                } else {
                    0
                };
                return (flags | own, call.into());
            }
        }
    };
    let effects = driver.conclude();
    let flags = [
        (answer::SPENT, effects.is_spent),
        (answer::OUTSIDE, effects.is_outside),
        (answer::NO_SNAPSHOT, key != 0 && !driver.has_snapshot(key)),
        (answer::NO_START_UP, key != 0 && !is_past_start_up),
    ];
    (
        flags.iter().filter(|flag| flag.1).map(|flag| flag.0).sum(),
        status as u64,
    )
}
