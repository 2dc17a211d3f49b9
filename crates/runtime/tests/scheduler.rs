//! The scheduler by itself: the layers up to `sched` and `os`, with an observer that ignores every event.
//!
//! The scheduler's state belongs to the process, so each test starts this program again to run its scenario.
#![allow(unused_unsafe, clippy::missing_safety_doc)]

extern crate alloc;

#[path = "../src"]
#[allow(dead_code, unused_imports, unused_macros)]
mod layers {
    pub mod base;
    pub mod events;
    pub mod in_place;
    pub mod memory;
    pub mod os;
    pub mod sched;
    pub mod thread;
}
use layers::{base, events, in_place, memory, os, sched, thread};

use base::held::Held;
use deadheat_model::{LockMode, ObjectKind, Operation, ThreadId};
use deadheat_schedule::{AnyPolicy, Kind};
use deadheat_wire::extension::Ending;
use sched::{state, token};
use std::process::Command;
use std::sync::atomic::{AtomicI32, Ordering::Relaxed};
use thread::wait::{Outcome, Wait};
use thread::{NEVER, Thread, table, tls};

struct Nobody;
impl events::Observer for Nobody {}
events::wire!(Nobody);

const SEED: &str = "SCHEDULER_TEST_SEED";
const STUCK: i32 = 66;
const SECOND: u64 = 1_000_000_000;

static LOG: Held<String> = Held::new(String::new());

fn log(event: char) {
    LOG.borrow_mut().push(event);
}

/// Runs the scenario in a new process, under a random policy unless the seed is 0. Returns its log, or its exit status.
fn run(seed: u64, scenario: fn(&'static Thread)) -> Result<String, i32> {
    if let Ok(seed) = std::env::var(SEED) {
        let main = token::start(100, Ending::Unknown);
        if let seed @ 1.. = seed.parse().unwrap() {
            let policy = AnyPolicy::from_plan(Kind::Random { seed, switch: 512 }, Default::default());
            token::follow(policy, false);
        }
        scenario(main);
        eprint!("{}", *LOG.borrow());
        std::process::exit(0);
    }
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "--nocapture", std::thread::current().name().unwrap()])
        .env(SEED, seed.to_string())
        .output()
        .unwrap();
    match output.status.code().unwrap_or(-1) {
        0 => Ok(String::from_utf8(output.stderr).unwrap()),
        status => Err(status),
    }
}

fn spawn(body: impl FnOnce(&'static Thread) + Send + 'static) -> ThreadId {
    let record = table::all().add(state::next_stamp());
    let address = &raw const *record as usize;
    std::thread::spawn(move || {
        // SAFETY: records are never freed.
        let t = unsafe { &*(address as *const Thread) };
        tls::set_thread(t);
        token::begin(t);
        t.kernel_id.set(base::sys::gettid());
        body(t);
        token::end(t);
    });
    record.id
}

fn join(t: &Thread, others: &[ThreadId]) {
    for &other in others {
        token::wait(t, Wait::Join(other), Operation::Join(other), NEVER);
    }
}

fn with_lock(t: &Thread, word: &AtomicI32, body: impl FnOnce()) {
    let (kind, address) = (ObjectKind::SpinLock, word.as_ptr() as u64);
    let acquire = Operation::Acquire(kind, base::objects::object(address));
    token::point(acquire);
    while word.swap(1, Relaxed) != 0 {
        token::wait(t, Wait::Lock(kind, address), acquire, NEVER);
    }
    token::acquired(t, kind, address, LockMode::Write);
    body();
    token::released(t, kind, address);
    word.store(0, Relaxed);
}

/// Logs a name twice, with a scheduling point between.
fn log_twice(name: char) {
    log(name);
    token::point(Operation::Continue);
    log(name);
}

#[test]
fn a_thread_runs_until_it_waits_or_yields() {
    let order = run(0, |main| {
        let first = spawn(|t| {
            log_twice('a');
            token::give_way(t);
            log('c');
        });
        let second = spawn(|_| log_twice('b'));
        log_twice('m');
        join(main, &[first, second]);
        log('e');
    });
    assert_eq!(order.as_deref(), Ok("mmaabbce"));
}

#[test]
fn the_seed_determines_the_schedule() {
    let scenario = |main: &'static Thread| join(main, &['a', 'b', 'c'].map(|name| spawn(move |_| log_twice(name))));
    let orders = || (1..=8).map(|seed| run(seed, scenario).unwrap()).collect::<Vec<_>>();
    let first = orders();
    assert_eq!(first, orders());
    assert!(first.iter().any(|order| !order.contains("aa")), "{first:?}");
}

#[test]
fn a_lock_excludes_under_every_seed() {
    static LOCK: AtomicI32 = AtomicI32::new(0);
    for seed in 1..=8 {
        let order = run(seed, |main| {
            let locked = |name| spawn(move |t| with_lock(t, &LOCK, || log_twice(name)));
            join(main, &['a', 'b', 'c'].map(locked));
        });
        let order = order.unwrap();
        assert!(["aa", "bb", "cc"].iter().all(|pair| order.contains(pair)), "{order}");
    }
}

#[test]
fn time_jumps_to_the_earliest_deadline() {
    let order = run(0, |main| {
        let sleeper = |(name, hours): (char, u64)| {
            spawn(move |t| {
                let deadline = hours * 3600 * SECOND;
                let outcome = token::wait(t, Wait::Sleep, Operation::Yield, deadline);
                let is_on_time = outcome == Outcome::TimedOut && os::clock::now() == deadline;
                log(if is_on_time { name } else { '?' });
            })
        };
        join(main, &[('c', 3), ('a', 1), ('b', 2)].map(sleeper));
    });
    assert_eq!(order.as_deref(), Ok("abc"));
}

#[test]
fn opposite_lock_orders_deadlock_under_some_seeds() {
    static LOCKS: [AtomicI32; 2] = [const { AtomicI32::new(0) }; 2];
    let scenario = |main: &'static Thread| {
        let nested =
            |outer: usize| spawn(move |t| with_lock(t, &LOCKS[outer], || with_lock(t, &LOCKS[1 - outer], || ())));
        join(main, &[0, 1].map(nested));
    };
    assert_eq!(run(0, scenario), Ok(String::new()));
    assert!((1..=20).any(|seed| run(seed, scenario) == Err(STUCK)));
}

#[test]
fn endless_yielding_is_a_hang() {
    let spin = |main: &'static Thread| loop {
        token::give_way(main);
    };
    assert_eq!(run(0, spin), Err(STUCK));
}

#[test]
fn held_state_has_one_writer_or_many_readers() {
    let fails = |borrow: &dyn Fn()| std::panic::catch_unwind(std::panic::AssertUnwindSafe(borrow)).is_err();
    let state = Held::new(Some(1));
    let (read, write) = (|| drop(state.borrow()), || drop(state.borrow_mut()));
    let reader = state.borrow();
    assert_eq!((fails(&read), fails(&write)), (false, true));
    drop(reader);
    let mut part = state.some_mut().unwrap();
    *part = 2;
    assert_eq!((fails(&read), fails(&write)), (true, true));
    drop(part);
    assert_eq!(state.borrow_mut().take(), Some(2));
    assert!(state.some_mut().is_none() && !fails(&write));
}
