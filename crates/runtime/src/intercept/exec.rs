//! `exec*`: the process replaces itself; its record ends, the new program (if built with deadheat) begins one.

use super::fork::{leaves, stays};
use super::interpose;
use crate::base::held::Held;
use crate::base::real::real;
use crate::base::{report, settings};
use crate::os::launches::describe;
use alloc::vec::Vec;
use core::arch::global_asm;
use deadheat_wire::plan::{PLAN_VARIABLE, RECORD_VARIABLE};
use deadheat_wire::record::{Launch, Record};
use libc::{AT_FDCWD, c_char, c_int};

type Strings = *const *const c_char;

unsafe extern "C" {
    static environ: Strings;
}

/// Makes the call, with an environment by which the new program is followed or is not, between leaving and, if it comes
/// back, staying.
unsafe fn replace(launch: Launch, environment: Strings, call: impl FnOnce(Strings) -> c_int) -> c_int {
    // SAFETY: the caller's environment.
    let own = unsafe { followed(environment) };
    let environment = own.as_ref().map_or(environment, |list| list.as_ptr());
    crate::os::own_ids::need_real();
    crate::sched::state::scheduler().others.set(true);
    leaves();
    report::write(&Record::Launch(launch));
    let result = crate::base::processor::lent(|| call(environment));
    report::write(&Record::ExecFailed);
    stays();
    result
}

/// What the environment of this program said of the plan; each string ends in NUL.
static OWN: Held<Vec<Vec<u8>>> = Held::new(Vec::new());

/// At start: keeps that.
///
/// # Safety
/// `environment` is an environment.
pub unsafe fn start(mut environment: Strings) {
    // SAFETY: an environment ends in a null pointer; its strings end in NUL.
    unsafe {
        while !(*environment).is_null() {
            if names_plan(*environment).is_some() {
                let mut text = crate::base::bytes::c_string(*environment).to_vec();
                text.push(0);
                OWN.borrow_mut().push(text);
            }
            environment = environment.add(1);
        }
    }
}

/// Which of the two variables that name the plan and the record file a string of an environment gives.
unsafe fn names_plan(string: *const c_char) -> Option<usize> {
    // SAFETY: the caller's string.
    let text = unsafe { crate::base::bytes::c_string(string) };
    let is = |name: &&str| {
        text.strip_prefix(name.as_bytes())
            .is_some_and(|rest| rest.starts_with(b"="))
    };
    [PLAN_VARIABLE, RECORD_VARIABLE].iter().position(|name| is(&name))
}

/// The environment as the new program is to have it, if that is not the one given: with the plan if it is followed (the
/// caller may give one of its own making, without what it does not know), else without.
pub unsafe fn followed(environment: Strings) -> Option<Vec<*const c_char>> {
    let follows = settings::plan().is_some_and(|p| p.follow);
    // SAFETY: a string of an environment.
    let of = |string: *const c_char| unsafe { names_plan(string) };
    // SAFETY: an environment ends in a null pointer.
    let strings = |list: Strings| unsafe {
        let ends = |n: &usize| list.is_null() || (*list.add(*n)).is_null();
        let len = (0..).find(ends).unwrap_or(0);
        (0..len).map(move |n| *list.add(n))
    };
    let own = strings(environment).filter(|string| of(*string).is_some()).count();
    if own == if follows { 2 } else { 0 } {
        return None;
    }
    let mut list: Vec<_> = strings(environment).filter(|string| of(*string).is_none()).collect();
    if follows {
        list.extend(OWN.borrow().iter().map(|string| string.as_ptr().cast::<c_char>()));
    }
    list.push(core::ptr::null());
    Some(list)
}

interpose! {
    fn execve(_t; path: *const c_char, arguments: Strings, environment: Strings) -> c_int {
        // SAFETY: the caller's arguments, here and below.
        replace(describe(AT_FDCWD, path, arguments), environment, |environment| unsafe {
            real!(execve: fn(*const c_char, Strings, Strings) -> c_int)(path, arguments, environment)
        })
    }
    fn execv(_t; path: *const c_char, arguments: Strings) -> c_int {
        // SAFETY: the caller's arguments.
        replace(describe(AT_FDCWD, path, arguments), environ, |environment| unsafe {
            real!(execve: fn(*const c_char, Strings, Strings) -> c_int)(path, arguments, environment)
        })
    }
    fn execvp(_t; file: *const c_char, arguments: Strings) -> c_int {
        // SAFETY: the caller's arguments.
        replace(describe(AT_FDCWD, file, arguments), environ, |environment| unsafe {
            real!(execvpe: fn(*const c_char, Strings, Strings) -> c_int)(file, arguments, environment)
        })
    }
    fn execvpe(_t; file: *const c_char, arguments: Strings, environment: Strings) -> c_int {
        // SAFETY: the caller's arguments, here and below.
        replace(describe(AT_FDCWD, file, arguments), environment, |environment| unsafe {
            real!(execvpe: fn(*const c_char, Strings, Strings) -> c_int)(file, arguments, environment)
        })
    }
    fn execveat(_t; directory: c_int, path: *const c_char, arguments: Strings, environment: Strings, flags: c_int) -> c_int {
        // SAFETY: the caller's arguments, here and below.
        replace(describe(directory, path, arguments), environment, |environment| unsafe {
            real!(execveat: fn(c_int, *const c_char, Strings, Strings, c_int) -> c_int)(directory, path, arguments, environment, flags)
        })
    }
    fn fexecve(_t; fd: c_int, arguments: Strings, environment: Strings) -> c_int {
        // SAFETY: the caller's arguments, here and below.
        replace(describe(fd, core::ptr::null(), arguments), environment, |environment| unsafe {
            real!(fexecve: fn(c_int, Strings, Strings) -> c_int)(fd, arguments, environment)
        })
    }
}

/// Variadic arguments up to the null pointer, and where the list goes on after it.
unsafe fn collect(registers: Strings, stack: Strings) -> (Vec<*const c_char>, *const c_char) {
    const IN_REGISTERS: usize = 5;
    // SAFETY: the forwarder saved five registers; the rest is on the caller's stack.
    let argument = |at: usize| unsafe {
        if at < IN_REGISTERS {
            *registers.add(at)
        } else {
            *stack.add(at - IN_REGISTERS)
        }
    };
    let mut list = Vec::new();
    while !argument(list.len()).is_null() {
        list.push(argument(list.len()));
    }
    let next = argument(list.len() + 1);
    list.push(core::ptr::null());
    (list, next)
}

unsafe extern "C" fn dh_execl(path: *const c_char, registers: Strings, stack: Strings) -> c_int {
    // SAFETY: the caller's arguments.
    unsafe { execv(path, collect(registers, stack).0.as_ptr()) }
}

unsafe extern "C" fn dh_execlp(file: *const c_char, registers: Strings, stack: Strings) -> c_int {
    // SAFETY: the caller's arguments.
    unsafe { execvp(file, collect(registers, stack).0.as_ptr()) }
}

unsafe extern "C" fn dh_execle(path: *const c_char, registers: Strings, stack: Strings) -> c_int {
    // SAFETY: the caller's arguments; after the null pointer comes the environment.
    unsafe {
        let (list, environment) = collect(registers, stack);
        execve(path, list.as_ptr(), environment.cast())
    }
}

macro_rules! forwarders {
    ($($name:literal, $to:ident;)*) => { $( global_asm!(
        concat!(".globl ", $name), concat!(".type ", $name, ",@function"), concat!($name, ":"),
        "push r9", "push r8", "push rcx", "push rdx", "push rsi",
        "mov rsi, rsp", "lea rdx, [rsp + 48]", "call {to}", "add rsp, 40", "ret",
        to = sym $to,
    ); )* };
}

forwarders! {
    "execl", dh_execl;
    "execlp", dh_execlp;
    "execle", dh_execle;
}
