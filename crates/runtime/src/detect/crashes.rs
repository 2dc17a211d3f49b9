//! The handlers that record a crash or an exit.

use crate::base::frames::Frame;
use crate::base::real::real;
use crate::detect::{observe, unseen};
use crate::events::Place;
use crate::memory::stack;
use crate::os::ending::{CRASHES, die, finish, has_ended, set_handler};
use crate::site;
use crate::thread::{table, tls};
use core::ffi::c_void;
use deadheat_model::{ObjectKind, ThreadId};
use deadheat_wire::record::EndKind;
use deadheat_wire::record::Stack;
use libc::{c_int, siginfo_t};

/// Installs the signal handlers for crashes, and the handler that runs last at `exit`.
pub fn start() {
    for signal in CRASHES {
        restore(signal);
    }
    // SAFETY: a function that lives as long as the process. Registered before any other, it runs last.
    unsafe { real!(on_exit: fn(OnExitHandler, *mut c_void) -> i32)(on_process_exit, core::ptr::null_mut()) };
}

type OnExitHandler = extern "C" fn(i32, *mut c_void);

extern "C" fn on_process_exit(status: i32, _: *mut c_void) {
    if table::active() {
        crate::os::written_files::flush_c_streams();
        finish(EndKind::Exit(status & 255), None);
    }
}

/// Puts our crash handler in place of the default.
pub fn restore(signal: i32) {
    set_handler(
        signal,
        crashed as *const () as usize,
        libc::SA_SIGINFO | libc::SA_ONSTACK | libc::SA_NODEFER,
    );
}

/// Whether this is our crash handler.
pub fn is_ours(handler: usize) -> bool {
    handler == crashed as *const () as usize
}

/// The call stack of a crash. The runtime reads an atomic operand before the program does, so the fault may be in the runtime. The unwinder
/// cannot get past the entry routine of an instrumented site, so unwinding then restarts from the site's own frame.
fn stack_of_crash(frame: Frame, thread: ThreadId, bounds: (u64, u64)) -> Stack {
    let (mut addresses, mut entry) = (Stack::new(), None);
    stack::frames(frame, true, bounds, stack::DEPTH, |frame| {
        entry = entry.or(site::handler::is_entry(frame.pc).then_some((addresses.len(), frame.stack)));
        addresses.push(frame.pc);
    });
    let site = table::thread(thread).map(|t| t.frame.get());
    if let Some(((index, _), site)) = entry.zip(site).filter(|((_, below), site)| site.stack > *below) {
        addresses.truncate(index);
        addresses.extend(stack::walk(site, true, bounds));
        // Only the first address of a stack is exact.
        addresses[index] += u64::from(index > 0);
    }
    addresses
}

/// The stack of a call through a bad pointer. It faults before its target has a frame, so the return address is on top of the stack.
fn stack_of_bad_pointer_call(frame: Frame, bounds: (u64, u64)) -> Option<Stack> {
    if !(bounds.0..bounds.1.saturating_sub(7)).contains(&frame.stack) {
        return None;
    }
    let caller = Frame {
        // SAFETY: the word lies in the thread's stack.
        pc: unsafe { (frame.stack as *const u64).read_unaligned() },
        stack: frame.stack + 8,
        ..frame
    };
    Some(
        [frame.pc]
            .into_iter()
            .chain(stack::walk(caller, false, bounds))
            .collect(),
    )
}

/// The signal handler that records a crash and then lets the signal kill the process.
pub extern "C" fn crashed(signal: i32, info: *const libc::siginfo_t, context: *mut libc::ucontext_t) {
    if signal == libc::SIGSEGV && crate::detect::outside::let_through(context) {
        return;
    }
    let faults = matches!(signal, libc::SIGSEGV | libc::SIGBUS | libc::SIGFPE | libc::SIGILL);
    // SAFETY: the kernel's arguments.
    let (frame, fault) = unsafe {
        let registers = &(*context).uc_mcontext.gregs;
        let kernel_made = (*info).si_code > 0;
        let fault = (faults && kernel_made).then(|| (*info).si_addr() as u64);
        (
            Frame {
                pc: registers[libc::REG_RIP as usize] as u64,
                frame: registers[libc::REG_RBP as usize] as u64,
                stack: registers[libc::REG_RSP as usize] as u64,
            },
            fault,
        )
    };
    // SAFETY: the process ends here.
    unsafe { crate::base::held::abandon_borrows() };
    if !has_ended() {
        // SAFETY: null or our own record.
        let (id, bounds) = match unsafe { tls::thread().as_ref() } {
            Some(t) => (t.id, t.stack.get()),
            None => (ThreadId::MAIN, (0, 0)),
        };
        let bad_call = fault.filter(|address| signal == libc::SIGSEGV && *address == frame.pc);
        let bad_call = bad_call.and_then(|_| stack_of_bad_pointer_call(frame, bounds));
        let at = (id, bad_call.unwrap_or_else(|| stack_of_crash(frame, id, bounds)));
        if let (false, libc::SIGSEGV, Some(address)) = (crate::direct::quarantine::dies(), signal, fault) {
            crate::direct::quarantine::faulted(address, id, &at.1);
        }
        finish(EndKind::Signal(signal), Some(Place { at, fault }));
    }
    die(signal)
}

/// Runs one of the program's own signal handlers, which need not return.
///
/// # Safety
/// `handler` is the address of a signal handler, and the other arguments are those that the kernel passed.
pub unsafe fn run(handler: usize, signal: c_int, info: *const siginfo_t, context: *mut c_void) {
    // SAFETY: as demanded; a handler that takes only the signal does not look at the rest.
    unsafe {
        // The fault may be in the runtime, on the program's memory, and the handler need not return.
        crate::base::held::abandon_borrows();
        // The kernel orders a handler after its installation, which any thread may have made.
        if let Some(t) = table::me_unsettled() {
            observe::told(t.id, ObjectKind::Descriptor, None);
        }
        unseen::suspend();
        let run: extern "C" fn(c_int, *const siginfo_t, *mut c_void) = core::mem::transmute(handler);
        run(signal, info, context);
    }
}
