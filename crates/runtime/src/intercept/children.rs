//! Waiting for child processes by their pidfds; where there are none, by trying again now and then.

use super::interpose;
use crate::base::sys::{c_result, fail, getpid, sys};
use crate::detect::observe;
use crate::direct::step_details::interrupted;
use crate::os::inside::{self, Kind};
use crate::os::{clock, family, rest};
use crate::sched::cancel;
use crate::sched::state::{self, progress};
use crate::sched::token::{self, point};
use crate::thread::wait::{Outcome, Wait};
use crate::thread::{NEVER, Thread, table};
use alloc::vec::Vec;
use core::ffi::c_void;
use deadheat_model::{ObjectKind, Operation};
use libc::{c_int, pid_t, siginfo_t};

/// Waits for children, see [`waits`]. What a child did may come from what any thread did before.
fn until(t: &Thread, pid: pid_t, returns: bool, attempt: impl Fn(c_int) -> Option<isize>) -> c_int {
    let result = waits(t, pid, returns, attempt);
    if result >= 0 {
        observe::told(t.id, ObjectKind::Descriptor, None);
    }
    result
}

/// Any child, or any of a group.
const ANY: pid_t = -1;

/// Makes a call that waits for children. `attempt` gets further options and gives nothing if no child is
/// ready; `pid` is the child to wait for, [`ANY`], or 0 if that it ends is not all that is waited for; `returns`: the
/// caller does not want to wait.
///
/// A wait is one scheduling point whether the child has ended already or not: how fast it is must not show.
fn waits(t: &Thread, pid: pid_t, returns: bool, attempt: impl Fn(c_int) -> Option<isize>) -> c_int {
    point(Operation::External);
    cancel::test(t);
    if returns {
        family::settle();
        let result = c_result(attempt(libc::WNOHANG).unwrap_or(0)) as c_int;
        if result == 0 {
            super::mutex::failed_try(t);
        }
        return result;
    }
    let alone = table::live() == 1;
    if pid > 0 && alone && !crate::os::signals::may_come() && crate::os::timers::signal_deadline() == NEVER {
        family::settle();
        let foreign = family::has_foreign();
        family::waits_outside(NEVER);
        let begun = clock::real_time();
        let result = c_result(attempt(0).unwrap_or(0)) as c_int;
        family::runs();
        if foreign {
            clock::advance_to(clock::now() + (clock::real_time() - begun));
            state::scheduler().depends_on_time();
        }
        return result;
    }
    loop {
        let children = open(pid);
        t.descriptors.borrow_mut().clear();
        for &fd in &children {
            let events = libc::POLLIN;
            t.descriptors.borrow_mut().push(libc::pollfd { fd, events, revents: 0 });
            // Others of the run, which [`family`] looks after.
            inside::made(fd, Kind::Own);
        }
        if children.is_empty() {
            family::settle();
        }
        if children.is_empty()
            && let Some(result) = attempt(libc::WNOHANG)
        {
            progress();
            return c_result(result) as c_int;
        }
        let for_what = if children.is_empty() {
            Wait::Retry
        } else {
            Wait::Descriptors
        };
        let outcome = token::wait(t, for_what, Operation::External, NEVER);
        for fd in children {
            // SAFETY: our own descriptor.
            unsafe { sys!(libc::SYS_close, fd) };
            inside::closed(fd);
        }
        cancel::test(t);
        if let Some(result) = attempt(libc::WNOHANG) {
            progress();
            return c_result(result) as c_int;
        }
        if outcome == Outcome::Interrupted && !crate::os::signals::restarts(t) {
            return fail(interrupted());
        }
    }
}

/// A descriptor for a child, which is ready when that has ended, or for each that there is; none if not all can be had.
fn open(pid: pid_t) -> Vec<c_int> {
    let pids = match u32::try_from(pid) {
        Ok(pid) if pid > 0 => Vec::from([pid]),
        Ok(_) => return Vec::new(),
        Err(_) => {
            let own = getpid() as u32;
            let tasks = rest::tasks(own).into_iter();
            tasks.flat_map(|task| rest::children(own, task)).collect()
        }
    };
    let mut opened = Vec::new();
    for pid in &pids {
        // SAFETY: a plain call.
        let fd = unsafe { sys!(libc::SYS_pidfd_open, *pid, 0i32) as c_int };
        if fd >= 0 {
            opened.push(fd);
        }
    }
    if opened.len() < pids.len() {
        for fd in opened.drain(..) {
            // SAFETY: our own descriptor.
            unsafe { sys!(libc::SYS_close, fd) };
        }
    }
    opened
}

/// A descriptor for a process, which only the run itself makes ready if that is a child.
pub fn pidfd_open(pid: pid_t, flags: u32) -> c_int {
    let mut info = [0u64; 16];
    let options = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
    // SAFETY: a plain call; the kernel fills our buffer.
    let (fd, asked) = unsafe {
        (
            c_result(sys!(libc::SYS_pidfd_open, pid, flags)) as c_int,
            sys!(libc::SYS_waitid, libc::P_PID, pid, info.as_mut_ptr(), options, 0usize),
        )
    };
    if fd >= 0 {
        inside::made(fd, if asked == 0 { Kind::Own } else { Kind::Unknown });
    }
    fd
}

unsafe fn wait_for(t: &Thread, pid: pid_t, status: *mut c_int, options: c_int, usage: *mut c_void) -> pid_t {
    let attempt = |more: c_int| {
        // SAFETY: the caller's buffers.
        let result = unsafe { sys!(libc::SYS_wait4, pid, status, options | more, usage) };
        (result != 0).then_some(result)
    };
    let whole = options & (libc::WUNTRACED | libc::WCONTINUED) == 0;
    let which = if whole { pid.max(ANY) } else { 0 };
    let result = until(t, which, options & libc::WNOHANG != 0, attempt);
    if result > 0 {
        family::ended(result as u32);
    }
    result
}

interpose! {
    fn wait4(t; pid: pid_t, status: *mut c_int, options: c_int, usage: *mut c_void) -> pid_t {
        wait_for(t, pid, status, options, usage)
    }
    fn wait3(t; status: *mut c_int, options: c_int, usage: *mut c_void) -> pid_t {
        wait_for(t, -1, status, options, usage)
    }
    fn waitpid(t; pid: pid_t, status: *mut c_int, options: c_int) -> pid_t {
        wait_for(t, pid, status, options, core::ptr::null_mut())
    }
    fn wait(t; status: *mut c_int) -> pid_t { wait_for(t, -1, status, 0, core::ptr::null_mut()) }
    fn waitid(t; kind: c_int, id: u32, info: *mut siginfo_t, options: c_int) -> c_int {
        let mut own: siginfo_t = core::mem::zeroed();
        let target = if info.is_null() { &raw mut own } else { info };
        let attempt = |more: c_int| {
            (*target).si_signo = 0;
            let result = sys!(libc::SYS_waitid, kind, id, target, options | more, 0usize);
            (result != 0 || (*target).si_signo != 0).then_some(result)
        };
        let whole = options & (libc::WSTOPPED | libc::WCONTINUED) == 0;
        let which = match kind as libc::idtype_t {
            libc::P_PID => id as pid_t,
            libc::P_ALL | libc::P_PGID => ANY,
            _ => 0,
        };
        let result = until(t, if whole { which } else { 0 }, options & libc::WNOHANG != 0, attempt);
        if result == 0 && (*target).si_signo != 0 {
            family::ended((*target).si_pid() as u32);
        }
        result
    }
}
