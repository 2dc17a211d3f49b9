//! Clock reads, from the virtual clock. Many in a row are a wait for time: the thread yields.

use super::interpose;
use crate::base::sys::{c_result, sys};
use crate::concolic::sources;
use crate::os::clock;
use crate::sched::token;
use crate::thread::Thread;
use core::ffi::c_void;
use libc::{c_int, c_long, time_t, timespec, timeval};

/// Reads in a row after which the thread yields.
const READS: u32 = 200;

/// Nanoseconds of the unit of `times`.
const TICK_OF_TIMES: u64 = 10_000_000;

/// The clock's value; one read costs time.
fn read(t: &Thread, id: c_int) -> u64 {
    clock::tick();
    clock::catch_up();
    t.idle_calls.update(|old| old + 1);
    if t.idle_calls.get() > READS {
        t.idle_calls.set(0);
        token::give_way(t);
    }
    token::clock_read(t);
    crate::sched::runaway::note_clock_read();
    match id {
        libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => clock::worked(),
        _ => clock::base(id).unwrap_or(0).saturating_add(clock::now()),
    }
}

interpose! {
    fn clock_gettime(t; id: c_int, time: *mut timespec) -> c_int {
        if clock::base(id).is_none() {
            return c_result(sys!(libc::SYS_clock_gettime, id, time)) as c_int;
        }
        *time = clock::timespec(read(t, id));
        if matches!(id, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE) {
            sources::told_time(None, (*time).tv_sec as u64, &raw const (*time).tv_sec as u64);
        }
        0
    }
    fn gettimeofday(t; time: *mut timeval, _zone: *mut c_void) -> c_int {
        let now = read(t, libc::CLOCK_REALTIME);
        if !time.is_null() {
            (*time).tv_sec = (now / 1_000_000_000) as time_t;
            (*time).tv_usec = (now % 1_000_000_000 / 1_000) as i64;
            sources::told_time(None, (*time).tv_sec as u64, &raw const (*time).tv_sec as u64);
        }
        0
    }
    fn time(t; seconds: *mut time_t) -> time_t {
        let now = (read(t, libc::CLOCK_REALTIME) / 1_000_000_000) as time_t;
        if !seconds.is_null() {
            *seconds = now;
        }
        sources::told_time(Some(time as *const () as usize), now as u64, seconds as u64);
        now
    }
    fn timespec_get(t; time: *mut timespec, base: c_int) -> c_int {
        if base != 1 {
            return 0;
        }
        *time = clock::timespec(read(t, libc::CLOCK_REALTIME));
        base
    }
    fn clock(t;) -> c_long { (read(t, libc::CLOCK_PROCESS_CPUTIME_ID) / 1_000) as c_long }
    fn times(t; used: *mut libc::tms) -> libc::clock_t {
        let worked = read(t, libc::CLOCK_PROCESS_CPUTIME_ID) / TICK_OF_TIMES;
        if !used.is_null() {
            *used = core::mem::zeroed();
            (*used).tms_utime = worked as libc::clock_t;
        }
        (clock::uptime() / TICK_OF_TIMES) as libc::clock_t
    }
}

/// The program has read this count from the time-stamp counter. Under control, it gets the virtual clock's nanoseconds.
#[unsafe(no_mangle)]
extern "C" fn dh_time_stamp(real: u64) -> u64 {
    let Some(t) = crate::sched::running::me() else {
        return real;
    };
    t.frame.set(crate::base::frames::frame!());
    read(t, libc::CLOCK_MONOTONIC)
}
