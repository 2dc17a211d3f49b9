//! `posix_spawn`: the new program (if built with deadheat) begins a record of its own. The two share nothing before,
//! so the call needs no model; where children are not followed the new program does not get the plan. `system` is made
//! of it and of a wait, so that the other threads go on meanwhile.

use super::exec::followed;
use super::{children, interpose, masks};
use crate::base::real::real;
use crate::base::report;
use crate::os::launches::describe;
use crate::sched::state::scheduler;
use crate::sched::token::point;
use core::ffi::c_void;
use deadheat_model::Operation;
use deadheat_wire::record::{Launch, Record};
use libc::{c_char, c_int, pid_t};

type Strings = *const *const c_char;

macro_rules! spawn {
    ($($name:ident),*) => { interpose! { $(
        fn $name(t; pid: *mut pid_t, file: *const c_char, actions: *const c_void, attributes: *const c_void, arguments: Strings, environment: Strings) -> c_int {
            point(Operation::External);
            crate::os::own_ids::need_real();
            scheduler().others.set(true);
            scheduler().trail.flush();
            let own = followed(environment);
            let environment = own.as_ref().map_or(environment, |list| list.as_ptr());
            let call = real!($name: fn(*mut pid_t, *const c_char, *const c_void, *const c_void, Strings, Strings) -> c_int);
            let mut child = 0;
            let launch = describe(libc::AT_FDCWD, file, arguments);
            crate::os::family::forks();
            let result = crate::base::processor::lent(|| call(&mut child, file, actions, attributes, arguments, environment));
            if result == 0 {
                crate::os::family::started(child as u32);
                report::write(&Record::Launch(Launch { child: Some(child as u32), ..launch }));
                if !pid.is_null() {
                    *pid = child;
                }
            }
            crate::os::family::born();
            point(Operation::Continue);
            result
        }
    )* } };
}

spawn!(posix_spawn, posix_spawnp);

unsafe extern "C" {
    static environ: Strings;
}

/// What a shell that could not be started returns.
const NO_SHELL: c_int = 127 << 8;

interpose! {
    fn popen(t; command: *const c_char, mode: *const c_char) -> *mut c_void {
        point(Operation::External);
        crate::os::own_ids::need_real();
        scheduler().others.set(true);
        scheduler().trail.flush();
        let call = real!(popen: fn(*const c_char, *const c_char) -> *mut c_void);
        let arguments = [c"sh".as_ptr(), c"-c".as_ptr(), command, core::ptr::null()];
        let launch = describe(libc::AT_FDCWD, c"/bin/sh".as_ptr(), arguments.as_ptr());
        crate::os::family::forks();
        let stream = crate::base::processor::lent(|| call(command, mode));
        report::write(&Record::Launch(Launch { child: Some(0), ..launch }));
        crate::os::family::born();
        stream
    }
    fn system(_t; command: *const c_char) -> c_int {
        if command.is_null() {
            return 1;
        }
        let arguments = [c"sh".as_ptr(), c"-c".as_ptr(), command, core::ptr::null()];
        let (mut pid, mut status): (pid_t, c_int) = (0, 0);
        let shell = c"/bin/sh".as_ptr();
        if posix_spawn(&mut pid, shell, core::ptr::null(), core::ptr::null(), arguments.as_ptr(), environ) != 0 {
            return NO_SHELL;
        }
        let (blocked, mut before) = (crate::os::signals::bit(libc::SIGCHLD), 0);
        masks::sigprocmask(libc::SIG_BLOCK, &blocked, &mut before);
        while children::waitpid(pid, &mut status, 0) < 0 {
            if crate::base::sys::errno() != libc::EINTR {
                status = -1;
                break;
            }
        }
        masks::sigprocmask(libc::SIG_SETMASK, &before, core::ptr::null_mut());
        status
    }
}
