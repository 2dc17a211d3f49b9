//! Detects timeouts that expire after all threads have been waiting for a second or more.
//!
//! Such a timeout may hide a lost wake-up, if a signal came shortly before the wait and woke nobody. The tool decides that by
//! comparing runs, and then repeats the run with a plan that ends it as a deadlock.

use crate::base::held::Shared;
use crate::base::{report, settings};
use crate::os::clock;
use crate::thread::wait::Wait;
use crate::thread::{Thread, table};
use core::cell::Cell;
use deadheat_model::ThreadId;
use deadheat_wire::record::{LongTimeout, Record};

/// The idle time from which a timeout counts as long: one second, less the time that a thread works between reading the clock and waiting.
const MIN_LONG_TIMEOUT_NS: u64 = 990_000_000;

/// The latest signals of condition variables and futexes that woke no thread, as (address, signaller), indexed by a hash of the address.
static MISSED_WAKE_UPS: Shared<[Cell<(u64, ThreadId)>; 64]> = Shared([const { Cell::new((0, ThreadId::MAIN)) }; 64]);
/// Whether a long timeout has already been recorded: at index 0 one without a missed signal, at index 1 one with.
static IS_LONG_TIMEOUT_RECORDED: Shared<[Cell<bool>; 2]> = Shared([const { Cell::new(false) }; 2]);

fn missed_wake_up_slot(address: u64) -> &'static Cell<(u64, ThreadId)> {
    &MISSED_WAKE_UPS[(address.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - MISSED_WAKE_UPS.len().ilog2())) as usize]
}

/// Notes that the thread has signalled the condition variable or futex at this address while no thread was waiting.
pub fn note_signal_without_waiter(t: &Thread, address: u64) {
    if table::live() > 1 {
        missed_wake_up_slot(address).set((address, t.id));
    }
}

/// Forgets a missed signal at this address when a wait there ends, since the waiter can now see whatever that signal announced.
pub fn forget_missed_signal(address: u64) {
    missed_wake_up_slot(address).update(|missed| if missed.0 == address { (0, missed.1) } else { missed });
}

/// Whether the program is idle by its own choice: the main thread sleeps, or joins a thread that does.
fn is_main_thread_sleeping() -> bool {
    let joined = |t: &&'static Thread| match t.wait.get() {
        Wait::Join(other) => table::thread(other),
        _ => None,
    };
    let chain = core::iter::successors(table::thread(ThreadId::MAIN), joined);
    chain.take(table::live()).any(|t| t.wait.get() == Wait::Sleep)
}

/// Called when all threads wait and time is about to jump to `deadline`. Records a long timeout, and returns whether the plan wants the run
/// to end as a deadlock instead.
pub fn ends_run(deadline: u64) -> bool {
    let idle_ns = deadline.saturating_sub(clock::now());
    if idle_ns < MIN_LONG_TIMEOUT_NS || is_main_thread_sleeping() {
        return false;
    }
    let times_out =
        |t: &&Thread| t.deadline.get() == deadline && matches!(t.wait.get(), Wait::Condition(_) | Wait::Futex(..));
    let Some(sleeper) = table::threads().find(times_out) else {
        return false;
    };
    let address = sleeper.wait.get().address();
    let (signalled, signaller) = missed_wake_up_slot(address).get();
    let has_missed_signal = signalled == address && address != 0 && signaller != sleeper.id;
    let ends_run =
        has_missed_signal && settings::plan().is_some_and(|plan| plan.extension.fourth.ends_at_missed_signal);
    if !IS_LONG_TIMEOUT_RECORDED[usize::from(has_missed_signal)].replace(true) {
        report::write(&Record::LongTimeout(LongTimeout {
            thread: sleeper.id,
            idle_ns,
            has_missed_signal,
            ends_run,
        }));
    }
    ends_run
}
