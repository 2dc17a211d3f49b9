//! Tracks whether the program has read its process and thread ids, which change when a run is forked from a checkpoint. Also gives the
//! program [fixed ids](deadheat_wire::own_ids) for as long as the runtime can translate them to the kernel's.

use crate::base::held::Shared;
use crate::base::images::Image;
use crate::base::sys::{exit_group, gettid, sys};
use crate::base::system_libraries::is_instrumented;
use crate::base::{report, settings};
use crate::thread::{Thread, table};
use core::cell::Cell;
use core::ffi::c_long;
use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicBool, AtomicI32};
use deadheat_model::ThreadId;
use deadheat_wire::record::{Notice, Record};

/// Whether the program has read its real process ID. The next flag says the same for a thread ID.
pub static HAS_READ_PROCESS_ID: AtomicBool = AtomicBool::new(false);
pub static HAS_READ_THREAD_ID: AtomicBool = AtomicBool::new(false);

/// The process ID of the checkpoint (the paused process that this run was forked from), if the program read its thread ID before the fork
/// and so may hold a stale one. Otherwise 0.
pub static STALE_CHECKPOINT_PID: AtomicI32 = AtomicI32::new(0);

/// Whether the program has been given a fixed process or thread id in place of the kernel's.
static HAS_RETURNED_FIXED_ID: Shared<Cell<bool>> = Shared::cell(false);
/// Whether the program gets its real process and thread ids from now on, instead of fixed ones.
static USES_REAL_IDS: Shared<Cell<bool>> = Shared::cell(false);

/// The functions that take or return a process or thread ID, and for which the runtime does not translate between fixed and real IDs. The
/// runtime itself must import none of them.
const UNTRANSLATED_ID_FUNCTIONS: [&str; 16] = [
    "sched_setscheduler",
    "sched_getscheduler",
    "sched_setparam",
    "sched_getparam",
    "prlimit",
    "prlimit64",
    "getpgid",
    "setpgid",
    "getsid",
    "setsid",
    "getpgrp",
    "clock_getcpuclockid",
    "timer_create",
    "pthread_gettid_np",
    "process_vm_readv",
    "pidfd_open",
];

fn fixed_process_id() -> Option<i32> {
    let id = settings::plan()?.substitute_pid()?;
    (!USES_REAL_IDS.get()).then_some(id)
}

/// Switches from fixed process and thread IDs to the real ones, because the kernel or another process may see them. If the program has
/// already been given a fixed ID, the run ends and the tool repeats it.
pub fn need_real() {
    let is_debugged = settings::plan().is_some_and(|plan| plan.extension.second.is_debugged);
    if !USES_REAL_IDS.replace(true) && HAS_RETURNED_FIXED_ID.get() && !is_debugged {
        report::write(&Record::Notice(Notice::NeedsRealIds));
        report::write(&Record::EndedEarly);
        exit_group(0);
    }
}

/// Switches to real ids if one of these loaded files is instrumented and imports a function whose ids the runtime does not translate.
pub fn note_imports(images: &[Image]) {
    let mut imports = images
        .iter()
        .filter(|image| is_instrumented(image))
        .flat_map(|image| &image.imports);
    if imports.any(|name| UNTRANSLATED_ID_FUNCTIONS.iter().any(|known| name == known)) {
        need_real();
    }
}

/// Switches to real ids if the program uses a path below `/proc` that contains or reveals a process or thread id.
pub fn use_real_ids_for_proc_path(path: &[u8]) {
    let has_id = |rest: &[u8]| match rest.strip_prefix(b"self") {
        Some(own) => own.is_empty() || own.starts_with(b"/task") || own.starts_with(b"/stat"),
        None => rest.first().is_some_and(u8::is_ascii_digit) || rest.starts_with(b"thread-self"),
    };
    if path.strip_prefix(b"/proc/").is_some_and(has_id) {
        need_real();
    }
}

/// The process ID that the program sees: the fixed one while fixed IDs are in use, otherwise the kernel's.
pub fn shown_process() -> i32 {
    fixed_process_id().unwrap_or_else(crate::base::sys::getpid)
}

/// Translates a process or thread ID that the program passes, which may be a fixed one, to the kernel's ID.
pub fn to_kernel(id: i32) -> i32 {
    match fixed_process_id().and_then(|fixed| u32::try_from(id.checked_sub(fixed)?).ok()) {
        None => id,
        Some(0) => crate::base::sys::getpid(),
        Some(number) => table::thread(ThreadId(number)).map_or(id, |thread| thread.kernel_id.get()),
    }
}

/// The arguments of a system call, with the kernel's ids in place of fixed ones.
pub fn with_kernel_ids(number: c_long, mut arguments: [usize; 6]) -> [usize; 6] {
    use libc::*;
    #[allow(non_upper_case_globals)]
    let ids = match number {
        SYS_tgkill | SYS_rt_tgsigqueueinfo => 0..2,
        SYS_getpriority | SYS_setpriority | SYS_ioprio_get | SYS_ioprio_set => 1..2,
        SYS_kill | SYS_tkill | SYS_rt_sigqueueinfo | SYS_pidfd_open | SYS_prlimit64 | SYS_getpgid | SYS_getsid => 0..1,
        SYS_sched_setparam..=SYS_sched_getscheduler | SYS_sched_setattr | SYS_sched_getattr => 0..1,
        SYS_sched_setaffinity | SYS_sched_getaffinity | SYS_process_vm_readv => 0..1,
        _ => return arguments,
    };
    for id in &mut arguments[ids] {
        *id = to_kernel(*id as i32) as usize;
    }
    arguments
}

/// Handles `getpid` and `gettid` for thread `t`. Returns the fixed id if fixed ids are in use, and `None` otherwise or for other calls.
pub fn system_call(t: &Thread, number: c_long) -> Option<i32> {
    let (knows, offset) = match number {
        libc::SYS_getpid => (&HAS_READ_PROCESS_ID, 0),
        libc::SYS_gettid => (&HAS_READ_THREAD_ID, t.id.0 as i32),
        _ => return None,
    };
    if let Some(id) = fixed_process_id() {
        if !HAS_RETURNED_FIXED_ID.replace(true) {
            report::write(&Record::Notice(Notice::ReadsOwnIds));
        }
        return Some(id + offset);
    }
    knows.store(true, Relaxed);
    let server = STALE_CHECKPOINT_PID.load(Relaxed);
    if server != 0 && (number == libc::SYS_getpid || gettid() == crate::base::sys::getpid()) {
        // SAFETY: signals our own server. The tool then makes this run again from scratch.
        unsafe { sys!(libc::SYS_kill, server, libc::SIGKILL) };
        exit_group(settings::REFUSED);
    }
    None
}
