//! `syscall`: futex operations are modelled (C++20 waits, Rust's std and others sleep by them), likewise
//! `sched_yield` and `getrandom`; everything else goes to the kernel.

use super::wake_ups;
use crate::base::frames::{Frame, frame};
use crate::base::sys::{c_result, fail, syscall6};
use crate::base::{not_modelled, objects};
use crate::detect::{atomics, observe};
use crate::os::clock;
use crate::sched::running::me;
use crate::sched::state::{progress, wake};
use crate::sched::token::{point, wait};
use crate::systematic::{self, Intent};
use crate::thread::table::first_waiting;
use crate::thread::wait::{Outcome, Wait, word};
use crate::thread::{NEVER, Thread};
use core::ffi::c_void;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_model::{ObjectKind, Operation};
use deadheat_wire::record;
use libc::{c_int, timespec};

const ALL: u32 = u32::MAX;
const FUTEX_LOCK_PI2: c_int = 13;
const FUTEX_TID_MASK: i32 = 0x3fff_ffff;
const FUTEX_WAITERS: i32 = i32::MIN;

/// Arguments of a futex call.
struct Call {
    address: u64,
    operation: i32,
    value: u32,
    /// Time-out or second count.
    fourth: u64,
    second: u64,
    third: u32,
}

fn bits(call: &Call) -> u32 {
    let command = call.operation & libc::FUTEX_CMD_MASK;
    if matches!(command, libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET) {
        call.third
    } else {
        ALL
    }
}

/// The exhaustive search has a model of plain waits and wake-ups only.
fn modelled(call: &Call, intent: Intent) -> Intent {
    let is_plain = call.operation & libc::FUTEX_CMD_MASK != libc::FUTEX_WAIT_REQUEUE_PI && bits(call) == ALL;
    if is_plain { intent } else { Intent::Unmodelled }
}

unsafe fn futex_wait(t: &Thread, call: &Call) -> c_int {
    let acquire = Operation::Acquire(ObjectKind::Futex, objects::object(call.address));
    let time = call.fourth as *const timespec;
    systematic::intends(t, modelled(call, Intent::FutexWait { expected: call.value, is_timed: !time.is_null() }));
    point(acquire);
    let realtime = call.operation & libc::FUTEX_CLOCK_REALTIME != 0;
    // SAFETY: the caller's time-out and word.
    let (deadline, value) = unsafe {
        let deadline = if time.is_null() {
            Some(NEVER)
        } else if call.operation & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT {
            clock::relative(time)
        } else {
            clock::absolute(
                time,
                if realtime {
                    libc::CLOCK_REALTIME
                } else {
                    libc::CLOCK_MONOTONIC
                },
            )
        };
        (deadline, word(call.address).load(Relaxed) as u32)
    };
    let Some(deadline) = deadline else {
        return fail(libc::EINVAL);
    };
    if value != call.value {
        systematic::skips_wait(t);
        return refuse(t, call.address);
    }
    let outcome = match call.operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT_REQUEUE_PI => Some(wait(t, Wait::Futex(call.address, ALL), Operation::Continue, deadline)),
        _ => wake_ups::wait(t, Wait::Futex(call.address, bits(call)), Operation::Continue, deadline),
    };
    match outcome.unwrap_or(Outcome::Ready) {
        Outcome::Ready => 0,
        Outcome::TimedOut => fail(libc::ETIMEDOUT),
        // SAFETY: the same arguments. The kernel restarts only a wait without a timeout.
        Outcome::Interrupted if time.is_null() && crate::os::signals::restarts(t) => unsafe { futex_wait(t, call) },
        Outcome::Interrupted => fail(libc::EINTR),
    }
}

/// The word has another value than the caller expects. The kernel has read it between barriers, and the error says so.
fn refuse(t: &Thread, address: u64) -> c_int {
    acquire(t, address);
    fail(libc::EAGAIN)
}

fn acquire(t: &Thread, address: u64) {
    // SAFETY: the caller's word, which the call has just read.
    atomics::futex_load(t.id, address, unsafe { word(address) }.load(Relaxed) as u32);
}

/// Wakes up to `count` waiters of an address whose bits meet `mask`.
fn futex_wake(t: &Thread, address: u64, count: u32, mask: u32) -> c_int {
    let mut woken = 0;
    let meets = |t: &Thread| match t.wait.get() {
        Wait::Futex(0, _) => t.futexes.borrow().contains(&address),
        Wait::Futex(a, bits) => a == address && bits & mask != 0,
        _ => false,
    };
    for waiter in wake_ups::woken(t, address, count as usize, meets) {
        waiter.woken_by.set(Some(address));
        wake(waiter);
        woken += 1;
    }
    if woken > 0 {
        progress();
    }
    woken as c_int
}

/// Wakes all who wait for any word, as the kernel may at any time.
pub fn wake_all() {
    while let Some(waiter) = first_waiting(|t| matches!(t.wait.get(), Wait::Futex(..))) {
        wake(waiter);
    }
}

/// Moves up to `count` waiters to another address.
fn requeue(from: u64, to: u64, count: u32) -> c_int {
    let mut moved = 0;
    while moved < count {
        let Some(waiter) = first_waiting(|t| matches!(t.wait.get(), Wait::Futex(a, _) if a == from)) else {
            break;
        };
        if let Wait::Futex(_, bits) = waiter.wait.get() {
            waiter.wait.set(Wait::Futex(to, bits));
        }
        moved += 1;
    }
    moved as c_int
}

/// The kernel's encoded update of the second word; whether its old value passes the comparison.
unsafe fn wake_operation(address: u64, encoded: u32) -> bool {
    let signed = |v: u32| ((v << 20) as i32) >> 20;
    let (mut operand, comparand) = (signed(encoded >> 12 & 0xfff), signed(encoded & 0xfff));
    if encoded >> 31 != 0 {
        operand = 1i32.wrapping_shl(operand as u32);
    }
    // SAFETY: the caller's word.
    let word = unsafe { word(address) };
    let old = word.load(Relaxed);
    word.store(
        match encoded >> 28 & 7 {
            0 => operand,
            1 => old.wrapping_add(operand),
            2 => old | operand,
            3 => old & !operand,
            _ => old ^ operand,
        },
        Relaxed,
    );
    match encoded >> 24 & 15 {
        0 => old == comparand,
        1 => old != comparand,
        2 => old < comparand,
        3 => old <= comparand,
        4 => old > comparand,
        _ => old >= comparand,
    }
}

unsafe fn futex(t: &Thread, call: &Call) -> Option<c_int> {
    let release = Operation::Release(ObjectKind::Futex, objects::object(call.address));
    let command = call.operation & libc::FUTEX_CMD_MASK;
    crate::detect::atomics::full_fence(t.id);
    let result = match command {
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
            // SAFETY: the caller's word and time-out.
            let result = unsafe { futex_wait(t, call) };
            crate::detect::atomics::full_fence(t.id);
            return Some(result);
        }
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => {
            // The word may be gone unless the thread holds it, so the detector is asked first.
            let is_held = |held: &record::Held| held.kind == ObjectKind::LockWord && held.object.address == call.address;
            if crate::prebuilt::contains(t.frame.get().pc)
                && crate::detect::clocks::held(t.id).iter().any(is_held)
                // SAFETY: a word that is held is mapped.
                && unsafe { word(call.address) }.load(Relaxed) == 0
            {
                crate::detect::library_order::wakes_after_unlock(t.id, call.address);
            }
            systematic::intends(t, modelled(call, Intent::FutexWake(call.value)));
            point(release);
            futex_wake(t, call.address, call.value, bits(call))
        }
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            point(release);
            // SAFETY: the caller's word.
            if command == libc::FUTEX_CMP_REQUEUE && unsafe { word(call.address) }.load(Relaxed) as u32 != call.third {
                return Some(refuse(t, call.address));
            }
            futex_wake(t, call.address, call.value, ALL) + requeue(call.address, call.second, call.fourth as u32)
        }
        libc::FUTEX_WAKE_OP => {
            point(release);
            // The kernel changes the second word: an update that takes and gives.
            observe::told(t.id, ObjectKind::Descriptor, None);
            atomics::library_store(t.id, call.second, 4);
            // SAFETY: the caller's word.
            let also = unsafe { wake_operation(call.second, call.third) };
            let first = futex_wake(t, call.address, call.value, ALL);
            first
                + if also {
                    futex_wake(t, call.second, call.fourth as u32, ALL)
                } else {
                    0
                }
        }
        libc::FUTEX_WAIT_REQUEUE_PI => {
            let lock = Call {
                address: call.second,
                operation: FUTEX_LOCK_PI2 | call.operation & !libc::FUTEX_CMD_MASK,
                ..*call
            };
            // SAFETY: the caller's words and time-out.
            return Some(unsafe {
                match futex_wait(t, call) {
                    0 => owned(t, &lock),
                    failed => failed,
                }
            });
        }
        libc::FUTEX_CMP_REQUEUE_PI => {
            point(release);
            // SAFETY: the caller's word.
            if unsafe { word(call.address) }.load(Relaxed) as u32 != call.third {
                return Some(refuse(t, call.address));
            }
            // Each goes on to wait for the second word by itself.
            futex_wake(t, call.address, call.value.saturating_add(call.fourth as u32), ALL)
        }
        libc::FUTEX_LOCK_PI | FUTEX_LOCK_PI2 | libc::FUTEX_TRYLOCK_PI | libc::FUTEX_UNLOCK_PI => {
            crate::os::own_ids::need_real();
            // SAFETY: the caller's word and time-out.
            return Some(unsafe { owned(t, call) });
        }
        _ => {
            not_modelled::not_modelled("futex operation");
            return None;
        }
    };
    point(Operation::Continue);
    Some(result)
}

/// The operations on a word that holds its owner's kernel id (priority inheritance: priorities themselves have no
/// part in a schedule).
unsafe fn owned(t: &Thread, call: &Call) -> c_int {
    let command = call.operation & libc::FUTEX_CMD_MASK;
    // SAFETY: the caller's word.
    let word = unsafe { word(call.address) };
    let kind = ObjectKind::LockWord;
    let id = objects::object(call.address);
    let owner = |value: i32| value & FUTEX_TID_MASK;
    if command == libc::FUTEX_UNLOCK_PI {
        point(Operation::Release(kind, id));
        if owner(word.load(Relaxed)) != t.kernel_id.get() {
            return fail(libc::EPERM);
        }
        atomics::library_store(t.id, call.address, 4);
        word.store(0, Relaxed);
        progress();
        point(Operation::Continue);
        return 0;
    }
    point(Operation::Acquire(kind, id));
    let time = call.fourth as *const timespec;
    let clock = if command == FUTEX_LOCK_PI2 && call.operation & libc::FUTEX_CLOCK_REALTIME == 0 {
        libc::CLOCK_MONOTONIC
    } else {
        libc::CLOCK_REALTIME
    };
    // SAFETY: the caller's time-out.
    let deadline = if time.is_null() || command == libc::FUTEX_TRYLOCK_PI {
        Some(NEVER)
    } else {
        // SAFETY: as above.
        unsafe { clock::absolute(time, clock) }
    };
    let Some(deadline) = deadline else {
        return fail(libc::EINVAL);
    };
    loop {
        let value = word.load(Relaxed);
        if owner(value) == 0 {
            word.store(t.kernel_id.get(), Relaxed);
            atomics::library_load(t.id, call.address, 4);
            progress();
            return 0;
        }
        if owner(value) == t.kernel_id.get() {
            return fail(libc::EDEADLK);
        }
        if command == libc::FUTEX_TRYLOCK_PI {
            super::mutex::failed_try(t);
            return fail(libc::EAGAIN);
        }
        // The owner must come to the kernel to give it back.
        word.store(value | FUTEX_WAITERS, Relaxed);
        match wait(t, Wait::Lock(kind, call.address), Operation::Continue, deadline) {
            Outcome::TimedOut if word.load(Relaxed) != 0 => return fail(libc::ETIMEDOUT),
            _ => {}
        }
    }
}

/// One entry of `futex_waitv`.
#[repr(C)]
struct Waiter {
    value: u64,
    address: u64,
    flags: u32,
    reserved: u32,
}

/// Waits on several words: tries again whenever something may have changed one of them.
unsafe fn wait_for_one(t: &Thread, list: *const Waiter, count: usize, time: *const timespec, id: i32) -> c_int {
    if list.is_null() || !(1..=128).contains(&count) {
        return fail(libc::EINVAL);
    }
    // SAFETY: the caller's list and time-out.
    let (list, deadline) = unsafe {
        let deadline = if time.is_null() {
            Some(NEVER)
        } else {
            clock::absolute(time, id)
        };
        (core::slice::from_raw_parts(list, count), deadline)
    };
    let Some(deadline) = deadline else {
        return fail(libc::EINVAL);
    };
    point(Operation::External);
    // SAFETY: the caller's words.
    let changed = || {
        list.iter()
            // SAFETY: as above.
            .any(|w| unsafe { word(w.address) }.load(Relaxed) as u32 != w.value as u32)
    };
    if changed() {
        list.iter().for_each(|w| acquire(t, w.address));
        return fail(libc::EAGAIN);
    }
    t.futexes.borrow_mut().clear();
    t.futexes.borrow_mut().extend(list.iter().map(|w| w.address));
    let outcome = wait(t, Wait::Futex(0, ALL), Operation::Continue, deadline);
    let by = t.woken_by.take();
    t.futexes.borrow_mut().clear();
    match outcome {
        Outcome::Ready => {
            let at = list.iter().position(|w| Some(w.address) == by).unwrap_or(0);
            observe::acquire_edge(t.id, ObjectKind::Futex, list[at].address);
            at as c_int
        }
        Outcome::TimedOut => fail(libc::ETIMEDOUT),
        // SAFETY: the same arguments; the timeout is absolute.
        Outcome::Interrupted if crate::os::signals::restarts(t) => unsafe {
            wait_for_one(t, list.as_ptr(), count, time, id)
        },
        Outcome::Interrupted => fail(libc::EINTR),
    }
}

/// Any system call.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn syscall(number: usize, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> isize {
    // SAFETY: the caller's system call.
    unsafe { system_call(frame!(), number, [a, b, c, d, e, f]) }
}

/// The same, called from this frame.
#[inline(always)]
pub unsafe fn system_call(frame: Frame, number: usize, arguments: [usize; 6]) -> isize {
    let [a, b, c, d, e, f] = crate::os::own_ids::with_kernel_ids(number as i64, arguments);
    if let Some(t) = me() {
        t.frame.set(frame);
        match number as i64 {
            libc::SYS_futex => {
                let call = Call {
                    address: a as u64,
                    operation: b as i32,
                    value: c as u32,
                    fourth: d as u64,
                    second: e as u64,
                    third: f as u32,
                };
                // SAFETY: the caller's arguments.
                if let Some(result) = unsafe { futex(t, &call) } {
                    return result as isize;
                }
            }
            libc::SYS_futex_waitv => {
                // SAFETY: the caller's arguments.
                return unsafe { wait_for_one(t, a as *const Waiter, b, d as *const timespec, e as i32) } as isize;
            }
            libc::SYS_exit => super::threads::exits_by_itself(t, a as c_int),
            libc::SYS_sched_yield => {
                crate::sched::token::give_way(t);
                return 0;
            }
            libc::SYS_getrandom => {
                // SAFETY: the caller's buffer.
                unsafe { super::random::fill_as(a as *mut c_void, b, c as u32) };
                return b as isize;
            }
            number => {
                // SAFETY: the caller's system call.
                if let Some(result) = unsafe { super::system_calls::modelled(number, [a, b, c, d, e, f]) } {
                    return result;
                }
                super::library_calls::enter_kernel(t, number);
            }
        }
        if let Some(id) = crate::os::own_ids::system_call(t, number as i64) {
            return id as isize;
        }
    } else if crate::os::invocation::is_recorded() {
        crate::os::usage::system_call(number as i64, [a, b, c, d, e, f]);
    }
    // SAFETY: the caller's system call.
    let result = c_result(unsafe { syscall6(number, a, b, c, d, e, f) });
    let is_private = [libc::SYS_gettid, libc::SYS_getpid, libc::SYS_getppid, libc::SYS_getcpu].contains(&(number as i64));
    if let Some(t) = me().filter(|_| !is_private) {
        crate::detect::kernel_order::lose_sight();
        observe::told(t.id, ObjectKind::Descriptor, None);
    }
    result
}
