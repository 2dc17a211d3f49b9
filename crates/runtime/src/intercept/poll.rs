//! `poll`, `select`, `epoll_wait` and their variants: a call without time-out, else a wait on the
//! descriptors with the deadline. An epoll descriptor can itself be polled.

use super::interpose;
use crate::base::sys::{c_result, fail, sys};
use crate::detect::kernel_edges::{epoll_data, tells_by, told, told_by};
use crate::detect::observe;
use crate::direct::step_details::interrupted;
use crate::os::{clock, endpoints};
use crate::os::descriptors::settle;
use crate::sched::{cancel, search};
use crate::sched::state::progress;
use crate::sched::token::{point, wait};
use crate::thread::wait::{Outcome, Wait};
use crate::thread::{NEVER, Thread};
use alloc::vec::Vec;
use deadheat_model::{ObjectKind, Operation};
use libc::{c_int, epoll_event, pollfd, timespec, timeval};

const SET_WORDS: usize = 1024 / 64;

/// Deadline of a time-out in milliseconds; negative: none.
fn milliseconds(timeout: c_int) -> u64 {
    if timeout < 0 {
        NEVER
    } else {
        clock::after(timeout as u64 * 1_000_000)
    }
}

/// Tries; while nothing is ready, waits for the descriptors that `fill` lists. Whoever finds one ready knows that
/// somebody wrote, closed or connected.
fn until(t: &Thread, deadline: u64, mut attempt: impl FnMut() -> isize, fill: impl Fn(&mut Vec<pollfd>)) -> c_int {
    // Like a transfer, it can be part of an edge. Without descriptors, it only sleeps.
    if search::observes() && !crate::os::peer::present() {
        t.descriptors.borrow_mut().clear();
        fill(&mut *t.descriptors.borrow_mut());
        if !t.descriptors.borrow().is_empty() {
            search::reaches_shared_state();
        }
    }
    point(Operation::External);
    cancel::test(t);
    loop {
        settle();
        let result = attempt();
        if result != 0 {
            if result > 0 {
                crate::os::peer::busy();
                progress();
                t.idle_calls.set(0);
                all_told(t, &fill);
            }
            return c_result(result) as c_int;
        }
        if deadline <= clock::now() {
            super::mutex::failed_try(t);
            return 0;
        }
        t.descriptors.borrow_mut().clear();
        fill(&mut *t.descriptors.borrow_mut());
        // Without descriptors it is a sleep.
        let for_what = if t.descriptors.borrow().is_empty() && deadline != NEVER {
            Wait::Sleep
        } else {
            Wait::Descriptors
        };
        let outcome = wait(t, for_what, Operation::External, deadline);
        cancel::test(t);
        match outcome {
            Outcome::Interrupted => return fail(interrupted()),
            Outcome::TimedOut => {
                settle();
                let result = attempt();
                if result > 0 {
                    all_told(t, &fill);
                }
                return c_result(result) as c_int;
            }
            Outcome::Ready => {}
        }
    }
}

/// Learns what these descriptors tell.
fn all_told(t: &Thread, fill: &impl Fn(&mut Vec<pollfd>)) {
    t.descriptors.borrow_mut().clear();
    fill(&mut *t.descriptors.borrow_mut());
    for at in 0..t.descriptors.borrow().len() {
        told(t, t.descriptors.borrow()[at].fd);
    }
}

/// Runs `call` under another signal mask, if one is given.
unsafe fn masked(t: &Thread, mask: *const u64, call: impl FnOnce(&Thread) -> c_int) -> c_int {
    if mask.is_null() {
        return call(t);
    }
    // SAFETY: the caller's mask.
    let old = crate::os::signals::set_mask(t, unsafe { *mask });
    let result = call(t);
    let error = crate::base::sys::errno();
    crate::os::signals::set_mask(t, old);
    crate::base::sys::set_errno(error);
    result
}

unsafe fn poll_until(t: &Thread, entries: *mut pollfd, count: u64, deadline: u64) -> c_int {
    // SAFETY: the caller's array.
    let fill = |list: &mut Vec<pollfd>| unsafe {
        list.extend_from_slice(core::slice::from_raw_parts(
            entries,
            if entries.is_null() { 0 } else { count as usize },
        ));
    };
    // SAFETY: the caller's array.
    until(
        t,
        deadline,
        || unsafe { sys!(libc::SYS_poll, entries, count, 0i32) },
        fill,
    )
}

/// A copy of a descriptor set, up to the number of descriptors.
unsafe fn copy_set(set: *const u64, count: c_int) -> [u64; SET_WORDS] {
    let mut copy = [0; SET_WORDS];
    if !set.is_null() {
        for (at, word) in copy.iter_mut().enumerate().take((count.max(0) as usize).div_ceil(64)) {
            // SAFETY: the kernel reads whole words up to the count.
            *word = unsafe { *set.add(at) };
        }
    }
    copy
}

unsafe fn select_until(t: &Thread, count: c_int, sets: [*mut u64; 3], deadline: u64) -> c_int {
    let wanted = sets.map(|s| {
        // SAFETY: the caller's sets.
        unsafe { copy_set(s, count) }
    });
    let attempt = || {
        for (set, wanted) in sets.iter().zip(&wanted).filter(|(s, _)| !s.is_null()) {
            for (at, word) in wanted.iter().enumerate().take((count.max(0) as usize).div_ceil(64)) {
                // SAFETY: as in `copy_set`.
                unsafe { *set.add(at) = *word };
            }
        }
        let zero = timeval { tv_sec: 0, tv_usec: 0 };
        // SAFETY: the caller's sets.
        unsafe { sys!(libc::SYS_select, count, sets[0], sets[1], sets[2], &raw const zero) }
    };
    let fill = |list: &mut Vec<pollfd>| {
        for fd in 0..count.clamp(0, 1024) {
            let has = |set: usize| wanted[set][fd as usize / 64] >> (fd % 64) & 1 != 0;
            let mut events = 0;
            for (set, event) in [libc::POLLIN, libc::POLLOUT, libc::POLLPRI].into_iter().enumerate() {
                events |= if has(set) { event } else { 0 };
            }
            if events != 0 {
                list.push(pollfd { fd, events, revents: 0 });
            }
        }
    };
    until(t, deadline, attempt, fill)
}

unsafe fn epoll_until(t: &Thread, epoll: c_int, events: *mut epoll_event, room: c_int, deadline: u64) -> c_int {
    // SAFETY: the caller's array.
    let attempt = || unsafe {
        let got = sys!(libc::SYS_epoll_wait, epoll, events, room, 0i32);
        if crate::os::peer::present() && got > 1 {
            // The kernel gives them in the order in which they came, which it does not promise.
            let data = |event: &epoll_event| event.u64;
            core::slice::from_raw_parts_mut(events, got as usize).sort_unstable_by_key(data);
        }
        got
    };
    let count = until(t, deadline, attempt, |list| {
        list.push(pollfd {
            fd: epoll,
            events: libc::POLLIN,
            revents: 0,
        })
    });
    for at in 0..count {
        // SAFETY: an event that the kernel has written.
        let data = unsafe { (*events.add(at as usize)).u64 };
        told_by(t, epoll_data(data));
        // An event loop need not read from the descriptor that has woken it.
        match endpoints::watched(epoll, data) {
            Some(fd) => told(t, fd),
            None => observe::told(t.id, ObjectKind::Descriptor, None),
        }
    }
    count
}

/// Deadline of an optional relative time.
unsafe fn optional(time: *const timespec) -> Option<u64> {
    if time.is_null() {
        return Some(NEVER);
    }
    // SAFETY: the caller's time.
    unsafe { clock::relative(time) }
}

interpose! {
    fn poll(t; entries: *mut pollfd, count: u64, timeout: c_int) -> c_int {
        poll_until(t, entries, count, milliseconds(timeout))
    }
    fn __poll_chk(t; entries: *mut pollfd, count: u64, timeout: c_int, _room: usize) -> c_int {
        poll_until(t, entries, count, milliseconds(timeout))
    }
    fn ppoll(t; entries: *mut pollfd, count: u64, time: *const timespec, mask: *const u64) -> c_int {
        let Some(deadline) = optional(time) else { return fail(libc::EINVAL) };
        // SAFETY: the caller's arguments.
        masked(t, mask, |t| unsafe { poll_until(t, entries, count, deadline) })
    }
    fn __ppoll_chk(_t; entries: *mut pollfd, count: u64, time: *const timespec, mask: *const u64, _room: usize) -> c_int {
        ppoll(entries, count, time, mask)
    }
    fn select(t; count: c_int, reads: *mut u64, writes: *mut u64, others: *mut u64, time: *const timeval) -> c_int {
        let deadline = if time.is_null() {
            NEVER
        } else {
            clock::after((*time).tv_sec.max(0) as u64 * 1_000_000_000 + (*time).tv_usec.max(0) as u64 * 1_000)
        };
        select_until(t, count, [reads, writes, others], deadline)
    }
    fn pselect(t; count: c_int, reads: *mut u64, writes: *mut u64, others: *mut u64, time: *const timespec, mask: *const u64) -> c_int {
        let Some(deadline) = optional(time) else { return fail(libc::EINVAL) };
        // SAFETY: the caller's arguments.
        masked(t, mask, |t| unsafe { select_until(t, count, [reads, writes, others], deadline) })
    }
    fn epoll_wait(t; epoll: c_int, events: *mut epoll_event, room: c_int, timeout: c_int) -> c_int {
        epoll_until(t, epoll, events, room, milliseconds(timeout))
    }
    fn epoll_ctl(t; epoll: c_int, what: c_int, fd: c_int, event: *mut epoll_event) -> c_int {
        let result = c_result(sys!(libc::SYS_epoll_ctl, epoll, what, fd, event)) as c_int;
        // Only an error tells of another thread's call.
        crate::detect::kernel_order::learn(t, (result == 0 && crate::detect::kernel_order::is_followed()).then_some([]));
        if result == 0 && what != libc::EPOLL_CTL_DEL {
            // SAFETY: the kernel has just read it.
            let data = unsafe { (*event).u64 };
            tells_by(t, epoll_data(data));
            if observe::follows_edges() {
                endpoints::watches(epoll, data, fd, crate::detect::clocks::looks_for_unordered());
            }
        }
        result
    }
    fn epoll_pwait(t; epoll: c_int, events: *mut epoll_event, room: c_int, timeout: c_int, mask: *const u64) -> c_int {
        // SAFETY: the caller's arguments.
        masked(t, mask, |t| unsafe { epoll_until(t, epoll, events, room, milliseconds(timeout)) })
    }
    fn epoll_pwait2(t; epoll: c_int, events: *mut epoll_event, room: c_int, time: *const timespec, mask: *const u64) -> c_int {
        let Some(deadline) = optional(time) else { return fail(libc::EINVAL) };
        // SAFETY: the caller's arguments.
        masked(t, mask, |t| unsafe { epoll_until(t, epoll, events, room, deadline) })
    }
}
