//! Virtual time: one clock for all clock reads and time-outs.
//!
//! It counts nanoseconds since the start of the run, advances by a microsecond per scheduling point and
//! clock read, and jumps to the next deadline when every thread waits for time. In an observed run it follows the
//! machine's clock instead.

use crate::base::held::Shared;
use crate::base::sys::sys;
use crate::thread::NEVER;
use core::cell::Cell;
use libc::timespec;

/// What an operation or a clock read costs.
pub const TICK: u64 = 1_000;
/// What it costs while the clock is [fast](is_fast).
const FAST_TICK: u64 = 1;
/// Monotonic clock at start: a machine that is up for a day.
const UPTIME: u64 = 86_400_000_000_000;

struct Clock {
    now: Cell<u64>,
    /// Of that, what passed without anybody running.
    slept: Cell<u64>,
    /// Operations that are still to take a [`FAST_TICK`].
    fast: Cell<u64>,
    /// The machine's clock at the start, if this one follows it; else 0.
    origin: Cell<u64>,
    epoch: Cell<u64>,
    timer: Cell<u64>,
    interval: Cell<u64>,
}

static CLOCK: Shared<Clock> = Shared(Clock {
    now: Cell::new(0),
    slept: Cell::new(0),
    fast: Cell::new(0),
    origin: Cell::new(0),
    epoch: Cell::new(0),
    timer: Cell::new(NEVER),
    interval: Cell::new(0),
});

/// Sets the real-time clock at start.
pub fn start(epoch: u64) {
    CLOCK.epoch.set(epoch);
}

/// The clock follows the machine's from now on.
pub fn follow_real_time() {
    let clock = &*CLOCK;
    clock.epoch.set(time_of_day(libc::CLOCK_REALTIME));
    clock.origin.set(real_time());
}

/// Whether it does.
#[inline(always)]
pub fn is_real() -> bool {
    CLOCK.origin.get() != 0
}

/// Reads the machine's clock, if this one follows it.
#[inline]
pub fn catch_up() {
    if is_real() {
        CLOCK.now.set(real_time() - CLOCK.origin.get());
    }
}

/// Time passed.
pub fn now() -> u64 {
    CLOCK.now.get()
}

/// One operation's worth of time passes.
#[inline(always)]
pub fn tick() {
    match CLOCK.fast.get() | CLOCK.origin.get() {
        0 => CLOCK.now.update(|now| now + TICK),
        _ => ticks(1),
    }
}

/// As [`tick`], so often.
#[inline]
pub fn ticks(count: u64) {
    let clock = &*CLOCK;
    if is_real() {
        return;
    }
    let fast = count.min(clock.fast.get());
    clock.fast.update(|old| old - fast);
    clock.now.update(|old| old + (fast * FAST_TICK + (count - fast) * TICK));
}

/// A thread has made `count` loop iterations without a scheduling point. Each takes a nanosecond.
pub fn iterations(count: u64) {
    if !is_fast() && !is_real() {
        work_to(after(count));
    }
}

/// The next `count` operations take almost no time, as on a very fast machine.
pub fn speed_up(count: u64) {
    CLOCK.fast.set(count);
}

/// Whether operations take almost no time.
pub fn is_fast() -> bool {
    CLOCK.fast.get() > 0
}

/// Time passes until at least this moment.
pub fn advance_to(moment: u64) {
    let clock = &*CLOCK;
    clock.slept.update(|old| old + moment.saturating_sub(clock.now.get()));
    clock.now.set(clock.now.get().max(moment));
}

/// Somebody works until at least this moment.
pub fn work_to(moment: u64) {
    let clock = &*CLOCK;
    clock.now.set(clock.now.get().max(moment));
}

/// Time for which somebody ran.
pub fn worked() -> u64 {
    let clock = &*CLOCK;
    clock.now.get() - clock.slept.get()
}

/// The machine's uptime.
pub fn uptime() -> u64 {
    UPTIME + now()
}

/// Time passes until this moment before its turn, which brings no end of the interval timer nearer that is farther away.
pub fn hurry(moment: u64, far: u64) {
    let clock = &*CLOCK;
    let passes = moment.saturating_sub(clock.now.get());
    if clock.timer.get() != NEVER && clock.timer.get() > clock.now.get().saturating_add(far) {
        clock.timer.set(clock.timer.get().saturating_add(passes).min(NEVER - 1));
    }
    advance_to(moment);
}

/// Value at start of a clock, `None` if the runtime leaves that clock alone.
pub fn base(id: i32) -> Option<u64> {
    match id {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => Some(CLOCK.epoch.get()),
        libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_BOOTTIME => {
            Some(UPTIME)
        }
        libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => Some(0),
        _ => None,
    }
}

/// Nanoseconds of a `timespec`; `None` if it is not a valid one.
///
/// # Safety
/// `time` points to a `timespec`.
pub unsafe fn nanoseconds(time: *const timespec) -> Option<u64> {
    // SAFETY: the caller's promise.
    let (seconds, rest) = unsafe { ((*time).tv_sec, (*time).tv_nsec) };
    if !(0..1_000_000_000).contains(&rest) {
        return None;
    }
    Some(
        (seconds.max(0) as u64)
            .saturating_mul(1_000_000_000)
            .saturating_add(rest as u64),
    )
}

/// Deadline on the virtual clock of an absolute time on a clock.
///
/// # Safety
/// `time` points to a `timespec`.
pub unsafe fn absolute(time: *const timespec, id: i32) -> Option<u64> {
    // SAFETY: the caller's promise.
    let at = unsafe { nanoseconds(time) }?;
    Some(at.saturating_sub(base(id).unwrap_or(0)).min(NEVER - 1))
}

/// Deadline of a relative time.
///
/// # Safety
/// `time` points to a `timespec`.
pub unsafe fn relative(time: *const timespec) -> Option<u64> {
    // SAFETY: the caller's promise.
    Some(after(unsafe { nanoseconds(time) }?))
}

/// Deadline so many nanoseconds from now.
pub fn after(nanoseconds: u64) -> u64 {
    catch_up();
    now().saturating_add(nanoseconds).min(NEVER - 1)
}

/// Nanoseconds as a `timespec`.
pub fn timespec(nanoseconds: u64) -> timespec {
    timespec {
        tv_sec: (nanoseconds / 1_000_000_000) as i64,
        tv_nsec: (nanoseconds % 1_000_000_000) as i64,
    }
}

/// Sets the interval timer of real time; returns what was left and the interval before.
pub fn set_timer(first: u64, interval: u64) -> (u64, u64) {
    let old = timer();
    let clock = &*CLOCK;
    clock.timer.set(if first == 0 {
        NEVER
    } else {
        clock.now.get().saturating_add(first)
    });
    clock.interval.set(interval);
    old
}

/// What is left on the interval timer, and its interval.
pub fn timer() -> (u64, u64) {
    let clock = &*CLOCK;
    let left = if clock.timer.get() == NEVER {
        0
    } else {
        clock.timer.get().saturating_sub(clock.now.get()).max(1_000)
    };
    (left, clock.interval.get())
}

/// The process becomes another program, which keeps the interval timer: the kernel has it meanwhile.
pub fn leave_timer() {
    let (left, interval) = timer();
    if left > 0 {
        kernel_timer([interval, left], None);
    }
}

/// It does not become another program.
pub fn take_timer_back() {
    if timer().0 > 0 {
        kernel_timer([0; 2], None);
    }
}

/// The program begins with the timer of the one before. The kernel has counted the real time of `exec`, so `exact` is what a
/// program under control had left on it.
pub fn inherit_timer(exact: u64) {
    let mut old = [0; 2];
    kernel_timer([0; 2], Some(&mut old));
    if old[1] > 0 {
        set_timer(old[1].max(exact), old[0]);
    }
}

/// Sets the kernel's interval timer: interval and first time, nanoseconds.
fn kernel_timer(new: [u64; 2], old: Option<&mut [u64; 2]>) {
    let value = new.map(|n| [n / 1_000_000_000, n % 1_000_000_000 / 1_000]);
    let mut before = [[0u64; 2]; 2];
    // SAFETY: buffers of ours in the kernel's layout: seconds and microseconds of either.
    unsafe {
        sys!(
            libc::SYS_setitimer,
            libc::ITIMER_REAL,
            value.as_ptr(),
            before.as_mut_ptr()
        )
    };
    if let Some(old) = old {
        *old = before.map(|[seconds, rest]| seconds * 1_000_000_000 + rest * 1_000);
    }
}

/// When the interval timer goes off.
pub fn timer_deadline() -> u64 {
    CLOCK.timer.get()
}

/// Whether the interval timer went off; winds it up again.
pub fn timer_fired() -> bool {
    let clock = &*CLOCK;
    if clock.timer.get() > clock.now.get() {
        return false;
    }
    clock.timer.set(if clock.interval.get() == 0 {
        NEVER
    } else {
        clock.now.get().saturating_add(clock.interval.get())
    });
    true
}

/// The machine's monotonic clock.
pub fn real_time() -> u64 {
    let mut time = timespec(0);
    // SAFETY: the kernel fills the buffer.
    unsafe { crate::base::sys::sys!(libc::SYS_clock_gettime, libc::CLOCK_MONOTONIC, &raw mut time) };
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

/// Nanoseconds since the epoch on one of the machine's own clocks.
pub fn time_of_day(clock: libc::clockid_t) -> u64 {
    let mut time = timespec(0);
    // SAFETY: the kernel fills the buffer.
    unsafe { sys!(libc::SYS_clock_gettime, clock, &raw mut time) };
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}
