//! A worker: a fork of a server that makes runs [in place](crate::in_place). [`deadheat_wire::worker`] describes its messages.

use super::command::Command;
use crate::base::held::Shared;
use crate::base::sys::{exit_group, sys};
use crate::base::{real, report, settings};
use crate::in_place::{self, InPlaceRunController, Origin, RunExitReason};
use crate::process::arguments;
use core::cell::Cell;
use core::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use deadheat_wire::worker::{
    MAILBOX_COMMAND_OFFSET, MAILBOX_FILE_NAME, MAILBOX_OWNED_BY_TOOL, MAILBOX_OWNED_BY_WORKER, MAILBOX_PLAN_OFFSET,
    WorkerMailbox, answer, request,
};

/// The address at which the mailbox file shared with the tool is mapped, far from the program's mappings.
const MAILBOX_ADDRESS: usize = 0x1300_6000_0000;

/// Whether a snapshot is due at the end of this run's start-up. Until then the run follows the start-up's plan, and afterwards its own.
static IS_START_UP_SNAPSHOT_DUE: Shared<Cell<bool>> = Shared::cell(false);

/// Whether this run hides its arguments until `main`, and leaves a snapshot from before that point for runs with other arguments to share.
static TAKES_PRE_MAIN_SNAPSHOT: Shared<Cell<bool>> = Shared::cell(false);

/// The data that a worker process gets from the server that forks it.
pub struct Setup {
    pub origin: Origin,
    pub directory: &'static [u8],
    /// The arguments and environment to replace for each run. `None` in a worker that was forked after the program's start-up, which has
    /// mapped the record file already.
    pub command: Option<Command>,
}

fn mailbox_shared_with_tool() -> &'static WorkerMailbox {
    // SAFETY: only a worker calls this, and it has mapped the file.
    unsafe { &*(MAILBOX_ADDRESS as *const WorkerMailbox) }
}

fn mailbox_bytes(at: usize, len: u32) -> &'static [u8] {
    // SAFETY: a part of the file that the tool has written, and leaves alone during a run.
    unsafe { core::slice::from_raw_parts((MAILBOX_ADDRESS + at) as *const u8, len as usize) }
}

/// The encoded plan of this run, if the run is made in place, by a worker process that restores its memory between runs.
pub fn plan() -> Option<&'static [u8]> {
    in_place::is_on().then(|| mailbox_bytes(MAILBOX_PLAN_OFFSET, mailbox_shared_with_tool().plan_len.load(Relaxed)))
}

/// Whether a snapshot is to be taken at the end of this run's start-up, so that later runs can begin there.
pub fn awaits_snapshot() -> bool {
    IS_START_UP_SNAPSHOT_DUE.get()
}

/// Whether a snapshot is to be taken before `main`, so that runs with other arguments can begin there.
pub fn shares_start() -> bool {
    TAKES_PRE_MAIN_SNAPSHOT.get()
}

/// Takes the snapshot before `main` that runs with different arguments share, if the arguments are still hidden from the program. Returns
/// true in each run that continues from it, which must then load its own plan.
pub fn take_pre_main_snapshot() -> bool {
    let is_wanted = arguments::are_hidden();
    if is_wanted {
        in_place::pause_for_snapshot();
        arguments::install_real_arguments(stdin_path_and_command().1);
    }
    is_wanted
}

/// The path of the run's standard input, and the strings of its arguments and environment, as the tool has sent them.
fn stdin_path_and_command() -> (&'static [u8], &'static [u8]) {
    let command = mailbox_bytes(
        MAILBOX_COMMAND_OFFSET,
        mailbox_shared_with_tool().command_len.load(Relaxed),
    );
    command.split_at(command.iter().position(|byte| *byte == 0).map_or(0, |at| at + 1))
}

/// Takes the snapshot at the end of the start-up if one is due. Returns true in each run that continues from it, which must then load its
/// own plan.
pub fn take_start_up_snapshot() -> bool {
    let is_wanted = IS_START_UP_SNAPSHOT_DUE.take();
    if is_wanted {
        in_place::pause_for_snapshot();
    }
    is_wanted
}

/// Makes this process a worker, which makes run after run and restores its memory in between. Returns at the start of each run.
///
/// # Safety
/// This process was just forked from the server.
pub unsafe fn begin(mut setup: Setup) {
    let path = |name: &str| [setup.directory, b"/", name.as_bytes(), b"\0"].concat();
    // SAFETY: a terminated path, and a new mapping that replaces nothing.
    let mapped = unsafe {
        let fd = sys!(
            libc::SYS_open,
            path(MAILBOX_FILE_NAME).as_ptr(),
            libc::O_RDWR | libc::O_CLOEXEC
        );
        let size = sys!(libc::SYS_lseek, fd, 0i64, libc::SEEK_END);
        let (protection, flags) = (
            libc::PROT_READ | libc::PROT_WRITE,
            libc::MAP_SHARED | libc::MAP_FIXED_NOREPLACE,
        );
        let mapped = sys!(libc::SYS_mmap, MAILBOX_ADDRESS, size, protection, flags, fd, 0usize);
        sys!(libc::SYS_close, fd);
        mapped
    };
    if mapped != MAILBOX_ADDRESS as isize || setup.command.is_some() && !report::map(&path("record")) {
        exit_group(settings::REFUSED);
    }
    crate::memory::shared_rules::map_unwind_rule_table();
    let makes_one_run = mailbox_shared_with_tool().flags.load(Relaxed) & request::SINGLE_RUN_ONLY != 0;
    if !unregister_rseq()
        // SAFETY: the caller's promise.
        || !unsafe { in_place::become_worker(setup.origin, makes_one_run, run_worker_loop, &mut setup) }
    {
        reply_and_await_request(answer::PROCESS_REUSE_UNSUPPORTED | answer::WORKER_WILL_EXIT, 0);
    }
}

/// Unregisters the C library's area for restartable sequences, which the kernel may write at any time. Returns false if it stays
/// registered.
fn unregister_rseq() -> bool {
    const RSEQ_FLAG_UNREGISTER: i32 = 1;
    const RSEQ_SIGNATURE: u32 = 0x5305_3053;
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
        *size == 0
            || sys!(
                libc::SYS_rseq,
                area,
                (*size).max(32),
                RSEQ_FLAG_UNREGISTER,
                RSEQ_SIGNATURE
            ) == 0
    }
}

/// Sends an answer to the tool, and waits for the next request. Exits instead if the answer says that the worker cannot be reused.
fn reply_and_await_request(flags: u32, result: u64) {
    let mailbox = mailbox_shared_with_tool();
    mailbox.flags.store(flags, Relaxed);
    mailbox.result.store(result, Relaxed);
    mailbox.turn.store(MAILBOX_OWNED_BY_TOOL, Release);
    // SAFETY: a word of the shared file.
    unsafe { sys!(libc::SYS_futex, mailbox.turn.as_ptr(), libc::FUTEX_WAKE, 1i32) };
    if flags & answer::WORKER_WILL_EXIT != 0 {
        exit_group(0);
    }
    while mailbox.turn.load(Acquire) != MAILBOX_OWNED_BY_WORKER {
        // SAFETY: as above.
        unsafe {
            sys!(
                libc::SYS_futex,
                mailbox.turn.as_ptr(),
                libc::FUTEX_WAIT,
                MAILBOX_OWNED_BY_TOOL,
                0usize
            )
        };
    }
}

extern "C" fn run_worker_loop(setup: &mut Setup) -> ! {
    // SAFETY: this is the driver's function.
    let mut driver = unsafe { InPlaceRunController::new(setup.directory, setup.command.is_none()) };
    // SAFETY: a copy outside the restored memory. The original is never used again.
    let mut setup = unsafe { core::ptr::read(setup) };
    reply_and_await_request(
        if driver.can_make_more_runs() {
            0
        } else {
            answer::SNAPSHOT_IMPOSSIBLE
        },
        0,
    );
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
        let (flags, result) = execute_requested_run(&mut driver, &mut setup, &working_directory);
        reply_and_await_request(flags, result);
    }
}

/// Makes the run that the tool has asked for, and returns the flags and the result to answer with.
fn execute_requested_run(driver: &mut InPlaceRunController, setup: &mut Setup, working_directory: &[u8]) -> (u32, u64) {
    let (asked, (input, strings)) = (mailbox_shared_with_tool().flags.load(Relaxed), stdin_path_and_command());
    let (key, shared_key) = (
        mailbox_shared_with_tool().snapshot_key.load(Relaxed),
        mailbox_shared_with_tool().pre_main_snapshot_key.load(Relaxed),
    );
    let has_moved = driver.take_cwd_changed();
    if has_moved || asked & request::OVERLAY_MAY_BE_REMOUNTED != 0 {
        // SAFETY: a terminated path.
        let has_entered = unsafe { sys!(libc::SYS_chdir, working_directory.as_ptr()) } == 0;
        if has_moved && !has_entered {
            exit_group(settings::REFUSED);
        }
    }
    if asked & request::COMMAND_CHANGED != 0 {
        driver.set_stdin_path(input);
        // SAFETY: the tool sends only commands of the server's shape.
        let tell = |own: &mut Command| unsafe { own.update_proc_cmdline(strings) };
        if !setup.command.as_mut().is_none_or(tell) {
            exit_group(settings::REFUSED);
        }
    }
    let mut is_past_start_up = driver.has_snapshot(key);
    let latest = [key, shared_key].into_iter().find(|key| driver.has_snapshot(*key));
    driver.restore_snapshot(latest.unwrap_or(0));
    if let Some(address) = (asked & request::VERIFY_RESTORED_MEMORY != 0)
        .then(|| driver.find_unrestored_byte())
        .flatten()
    {
        return (answer::MEMORY_DIFFERS_FROM_SNAPSHOT | answer::WORKER_WILL_EXIT, address);
    }
    if let Some(own) = setup.command.as_mut().filter(|_| latest.is_none()) {
        // SAFETY: as above.
        unsafe { own.copy_strings_to_stack(strings) };
        TAKES_PRE_MAIN_SNAPSHOT.set(shared_key != 0);
    }
    IS_START_UP_SNAPSHOT_DUE.set(key != 0 && !is_past_start_up);
    driver.set_argv_hidden(shared_key != 0, shared_key != 0 && latest.is_none());
    let status = loop {
        match driver.resume_program() {
            RunExitReason::Paused if arguments::are_hidden() => driver.save_snapshot_before_argv_is_set(shared_key),
            RunExitReason::Paused => {
                driver.save_snapshot(key);
                is_past_start_up = true;
            }
            RunExitReason::Ended(status) => break status,
            RunExitReason::Abandoned(call) => {
                let flags =
                    answer::RUN_NEEDS_OWN_PROCESS | answer::MAY_HAVE_EXTERNAL_EFFECTS | answer::WORKER_WILL_EXIT;
                let own = if driver.is_argv_still_hidden() {
                    answer::MAY_NEED_ARGS_BEFORE_MAIN
                } else {
                    0
                };
                return (flags | own, call.into());
            }
        }
    };
    let effects = driver.clean_up_run();
    let flags = [
        (answer::WORKER_WILL_EXIT, effects.should_replace_worker),
        (answer::MAY_HAVE_EXTERNAL_EFFECTS, effects.has_external_effects),
        (answer::SNAPSHOT_IMPOSSIBLE, key != 0 && !driver.has_snapshot(key)),
        (answer::START_UP_NEVER_FINISHED, key != 0 && !is_past_start_up),
    ];
    (
        flags.iter().filter(|flag| flag.1).map(|flag| flag.0).sum(),
        status as u64,
    )
}
