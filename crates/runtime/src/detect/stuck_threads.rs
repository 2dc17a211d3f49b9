//! Records the threads of a deadlocked or hanging run: what each waits for, and which locks it holds.

use crate::direct::thread_states::recent_atomic_addresses;
use crate::events::Stuck;
use crate::memory;
use crate::sched::stuck::{holder, leads_to, stack};
use crate::thread::wait::{Wait, word};
use crate::thread::{Thread, table};
use alloc::vec::Vec;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_model::{ObjectId, ObjectKind, ThreadId, WaitReason};
use deadheat_wire::record;
use deadheat_wire::record::{Deadlock, Hang, Record, Waiting};

/// Finds the first of these addresses that is a lock word held by a thread other than `t`. Returns the holder and the lock.
fn find_lock_word_held_by_other(t: &Thread, words: &[u64]) -> Option<(ThreadId, ObjectId)> {
    let mut held = words.iter().copied().filter_map(lock_word_holder);
    held.find(|(holder, _)| *holder != t.id)
}

/// Records the lock that each futex sleeper wants. Locks such as parking_lot's and abseil's mark their word, but sleep on a separate futex.
fn record_futex_waiters_locks() {
    let sleepers = crate::thread::table::threads().filter(|t| awaited_futex_address(t.wait.get()).is_some());
    let lock_of = |t: &Thread| {
        let (thread, (holder, lock)) = (t.id, find_lock_word_held_by_other(t, &recent_atomic_addresses(t.id).1)?);
        Some(record::Contended { thread, holder, lock })
    };
    let all: Vec<_> = sleepers.filter_map(lock_of).collect();
    if !all.is_empty() {
        memory::tell(all.iter().map(|contended| contended.lock));
        crate::base::report::write(&Record::Contended(all));
    }
}

/// The hand-made lock that a thread sleeps or spins on, and its holder.
fn awaited_lock_word(t: &Thread) -> Option<(ThreadId, ObjectId)> {
    match t.wait.get() {
        Wait::Futex(address, _) => lock_word_holder(address),
        Wait::None | Wait::Spin(..) | Wait::Sleep => {
            find_lock_word_held_by_other(t, &[recent_atomic_addresses(t.id).0])
        }
        _ => None,
    }
}

fn describe_all_threads() -> Vec<Waiting> {
    let threads: Vec<Waiting> = table::threads().map(describe_waiting_thread).collect();
    record_wait_object_locations(&threads);
    threads
}

/// Records which variables or heap blocks contain the objects that the threads wait for and hold.
fn record_wait_object_locations(threads: &[Waiting]) {
    for waiting in threads {
        let wanted = match waiting.reason {
            WaitReason::Object(_, object) => Some(object),
            _ => None,
        };
        memory::tell(waiting.held.iter().map(|h| h.object).chain(wanted));
    }
}

fn describe_waiting_thread(t: &Thread) -> Waiting {
    let word = awaited_lock_word(t);
    let mut held = held_locks(t);
    let words = crate::detect::clocks::held(t.id)
        .into_iter()
        .filter(is_lock_word_with_waiter);
    held.extend(words);
    if let WaitReason::Object(kind, object) = t.wait.get().reason() {
        crate::direct::quarantine::synchronised(t, kind, object.address);
    }
    Waiting {
        thread: t.id,
        reason: word.map_or_else(
            || t.wait.get().reason(),
            |(_, object)| WaitReason::Object(ObjectKind::LockWord, object),
        ),
        holder: word.map_or_else(|| holder(t.wait.get()), |(thread, _)| Some(thread)),
        stack: stack(t),
        held,
    }
}

fn awaited_futex_address(wait: Wait) -> Option<u64> {
    match wait {
        Wait::Futex(address, _) => Some(address),
        _ => None,
    }
}

/// The thread that has taken the hand-made lock (Rust's mutex is one) whose word is at a futex's address.
fn lock_word_holder(address: u64) -> Option<(ThreadId, ObjectId)> {
    let mut threads = table::threads();
    let holder = threads.find_map(|t| {
        let held = crate::detect::clocks::held(t.id);
        let word = held
            .iter()
            .find(|h| h.kind == ObjectKind::LockWord && h.object.address == address)?;
        Some((t.id, word.object))
    });
    let sleeps_on_it =
        |holder| table::thread(holder).is_some_and(|t| awaited_futex_address(t.wait.get()) == Some(address));
    // A thread that parks counts its token down from 0, which looks like the taking of a lock until it sleeps on the -1.
    // SAFETY: a word that is held is mapped.
    let is_parked = |holder: ThreadId| unsafe { word(address) }.load(Relaxed) == -1 && sleeps_on_it(holder);
    holder.filter(|(holder, _)| !is_parked(*holder))
}

/// Whether a held lock is an atomic word that some thread waits on. Such a waiter proves that a word acquired only once is really a lock.
fn is_lock_word_with_waiter(held: &record::Held) -> bool {
    let mut threads = table::threads();
    let address = held.object.address;
    held.kind == ObjectKind::LockWord
        && threads.any(|t| awaited_lock_word(t).is_some_and(|(_, word)| word.address == address))
}

/// The locks that a thread holds.
pub fn held_locks(t: &Thread) -> Vec<record::Held> {
    let record = |&(kind, address, mode, _): &_| record::Held {
        kind,
        object: crate::base::objects::object(address),
        mode,
    };
    t.locks.borrow().iter().map(record).collect()
}

/// Records the threads of the cycle that a thread waits in, and those that wait for them.
pub fn record_deadlock_cycle(first: ThreadId) {
    let threads = table::threads().filter(|t| leads_to(t, first));
    let threads: Vec<Waiting> = threads.map(describe_waiting_thread).collect();
    record_wait_object_locations(&threads);
    crate::base::report::write(&Record::Deadlock(Deadlock { threads }));
}

/// Writes the records of a deadlock or a hang.
pub fn record_deadlock_or_hang(stuck: Stuck<'_>) {
    let hang = |threads, yields| {
        record_futex_waiters_locks();
        crate::base::report::write(&Record::Hang(Hang { threads, yields }));
    };
    match stuck {
        Stuck::Deadlock => {
            table::threads().for_each(|t| crate::detect::dead_frame::check_awaited_lock_is_alive(t, t.wait.get()));
            record_futex_waiters_locks();
            crate::base::report::write(&Record::Deadlock(Deadlock {
                threads: describe_all_threads(),
            }));
        }
        Stuck::Cycle(first) => record_deadlock_cycle(first),
        Stuck::Hang { yields } => hang(describe_all_threads(), yields),
        Stuck::Stalled(blocked) => {
            let mut threads = describe_all_threads();
            threads.retain(|waiting| blocked.contains(&waiting.thread));
            hang(threads, 0);
        }
    }
}
