//! Generated tests of correct structures, and of structures with one bug each.

use deadheat_api::{Payload, Test};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicU8, Ordering::SeqCst};
use std::sync::{Arc, Condvar, Mutex, OnceLock, RwLock, mpsc};
use std::task::{Poll, Waker};
use std::time::Duration;

#[test]
fn correct_queue() {
    Test::new(|| Mutex::new(VecDeque::new()))
        .op_with("push", |queue, item: Payload| queue.lock().unwrap().push_back(item))
        .op("pop", |queue| queue.lock().unwrap().pop_front())
        .op("len", |queue| queue.lock().unwrap().len())
        .model(VecDeque::new, |model| {
            model
                .op_with("push", |queue, item: Payload| queue.push_back(item))
                .op("pop", VecDeque::pop_front)
        })
        .run();
}

#[test]
fn correct_channel() {
    Test::pair(mpsc::channel)
        .first("tx", |tx| {
            tx.cloneable()
                .op_with("send", |tx, item: Payload| tx.send(item).is_ok())
        })
        .second("rx", |rx| {
            rx.op("recv", |rx| rx.recv()).op("try_recv", |rx| rx.try_recv())
        })
        .run();
}

#[test]
fn correct_rendezvous() {
    Test::pair(|| mpsc::sync_channel(0))
        .first("tx", |tx| {
            tx.cloneable()
                .op_with("send", |tx, item: Payload| tx.send(item).is_ok())
        })
        .second("rx", |rx| rx.op("recv", |rx| rx.recv()))
        .run();
}

#[test]
fn correct_lock() {
    Test::new(|| RwLock::new(Payload::new(0)))
        .guard(
            "read",
            |lock| lock.read().unwrap(),
            |guard| guard.op("get", |guard| guard.get()),
        )
        .try_guard(
            "try_read",
            |lock| lock.try_read().ok(),
            |guard| guard.op("get", |guard| guard.get()),
        )
        .guard(
            "write",
            |lock| lock.write().unwrap(),
            |guard| guard.op_with("set", |guard, value: Payload| **guard = value),
        )
        .run();
}

#[test]
fn correct_once() {
    Test::new(OnceLock::new)
        .op_with("set", |cell, value: Payload| cell.set(value))
        .op_with("get_or_init", |cell, value: Payload| cell.get_or_init(|| value))
        .op("get", |cell| cell.get())
        .op("wait", |cell| cell.wait())
        .run();
}

#[test]
fn correct_timeouts() {
    Test::pair(|| mpsc::sync_channel(0))
        .first("tx", |tx| {
            tx.op_with("try_send", |tx, item: Payload| tx.try_send(item).is_ok())
        })
        .second("rx", |rx| {
            rx.op("short", |rx| rx.recv_timeout(Duration::from_millis(1)))
                .op("long", |rx| rx.recv_timeout(Duration::from_secs(2)))
        })
        .may_fail("tx.try_send", "false")
        .run();
}

/// A waiter gets another error than a call that comes after `close`.
#[test]
fn correct_close_during_a_timeout() {
    Test::new(|| (Mutex::new(false), Condvar::new()))
        .op("close", |(is_closed, changed)| {
            *is_closed.lock().unwrap() = true;
            changed.notify_all();
        })
        .op("wait", |(is_closed, changed)| {
            let (guard, timeout) = (is_closed.lock().unwrap(), Duration::from_millis(1));
            let was_closed = *guard;
            Err::<(), _>(match was_closed {
                true => "Closed before",
                false if *changed.wait_timeout(guard, timeout).unwrap().0 => "Closed meanwhile",
                false => "Timeout",
            })
        })
        .run();
}

/// A thread gets the next number in its first call, whatever that is. Only thread 0 can set the flag.
#[test]
fn correct_thread_numbers() {
    static NEXT: AtomicU8 = AtomicU8::new(0);
    thread_local!(static NUMBER: u8 = NEXT.fetch_add(1, SeqCst));
    let is_first = || NUMBER.with(|number| *number == 0);
    Test::new(AtomicBool::default)
        .op("set", move |flag| _ = flag.fetch_or(is_first(), SeqCst))
        .op("clear", move |flag| (is_first(), flag.swap(false, SeqCst)).1)
        .run();
}

fn increment(counter: &AtomicU8) {
    let old = counter.load(SeqCst);
    counter.store(old + 1, SeqCst);
}

#[test]
fn lost_update() {
    Test::new(AtomicU8::default)
        .op("increment", increment)
        .op("get", |counter| counter.load(SeqCst))
        .run();
}

fn try_increment(counter: &Mutex<u8>) -> bool {
    counter.try_lock().map(|mut value| *value += 1).is_ok()
}

#[test]
fn contended() {
    Test::new(Mutex::default).op("try_increment", try_increment).run();
}

#[test]
fn correct_with_an_exemption() {
    Test::new(Mutex::default)
        .op("try_increment", try_increment)
        .op("get", |counter| *counter.lock().unwrap())
        .may_fail("try_increment", "false")
        .run();
}

/// Its future does not check the flag again after it has stored its waker.
#[derive(Default)]
struct Event(AtomicBool, Mutex<Option<Waker>>);

#[test]
fn lost_wake_up() {
    Test::new(Event::default)
        .op("set", |event| {
            event.0.store(true, SeqCst);
            event.1.lock().unwrap().take().map(Waker::wake);
        })
        .future("wait", |event| {
            poll_fn(|context| {
                if event.0.load(SeqCst) {
                    return Poll::Ready(());
                }
                *event.1.lock().unwrap() = Some(context.waker().clone());
                Poll::Pending
            })
        })
        .run();
}

#[derive(Default)]
struct Slot(AtomicPtr<Payload>);

impl Drop for Slot {
    fn drop(&mut self) {
        if !self.0.get_mut().is_null() {
            drop(unsafe { Box::from_raw(*self.0.get_mut()) });
        }
    }
}

#[test]
fn leak() {
    Test::new(Slot::default)
        .op_with("fill", |slot, value: Payload| {
            if slot.0.load(SeqCst).is_null() {
                slot.0.store(Box::into_raw(Box::new(value)), SeqCst);
            }
        })
        .run();
}

#[test]
fn serial_panic() {
    Test::new(|| Mutex::new(vec![1]))
        .op("pop", |stack| stack.lock().unwrap().pop().expect("it is empty"))
        .run();
}

/// `push` locks the mutex twice, so serial runs hang in the same way as concurrent ones.
fn relocking_stack() -> Test<Mutex<Vec<u8>>> {
    let push = |stack: &Mutex<Vec<u8>>| stack.lock().unwrap().push(stack.lock().unwrap().len() as u8);
    Test::new(|| Mutex::new(Vec::new()))
        .op("push", push)
        .op("pop", |stack| stack.lock().unwrap().pop())
}

#[test]
fn never_returns() {
    relocking_stack().run();
}

#[test]
fn named_never_returns() {
    relocking_stack().scenario("push() | pop()").run();
}

/// `trim` locks the mutex twice, but only if the stack is not empty.
fn trimmed_stack() -> Test<Mutex<Vec<u8>>> {
    let trim = |stack: &Mutex<Vec<u8>>| {
        let items = stack.lock().unwrap();
        if !items.is_empty() {
            stack.lock().unwrap().clear();
        }
    };
    Test::new(|| Mutex::new(Vec::new()))
        .op("push", |stack| stack.lock().unwrap().push(1))
        .op("trim", trim)
}

#[test]
fn hangs_in_some_states() {
    trimmed_stack().run();
}

#[test]
fn named_hangs_in_some_states() {
    trimmed_stack().scenario("push() | trim() | push()").run();
}

/// `receive` holds the receiver's lock while it waits, so `poll` blocks behind it until `send` wakes it.
#[test]
fn waits_with_a_lock() {
    let make = || {
        let (sender, receiver) = std::sync::mpsc::channel::<u8>();
        (sender, Mutex::new(receiver))
    };
    Test::new(make)
        .op("send", |channel| channel.0.send(1).is_ok())
        .op("receive", |channel| channel.1.lock().unwrap().recv().ok())
        .op("poll", |channel| channel.1.lock().unwrap().try_recv().ok())
        .ignore_results()
        .run();
}

#[test]
fn may_never_return() {
    relocking_stack().may_block("push").run();
}

/// It wakes a waiter only for the first free permit.
struct Semaphore(Mutex<u8>, Condvar);
struct Permit(&'static Semaphore);

impl Semaphore {
    fn acquire(&'static self) -> Permit {
        *self.1.wait_while(self.0.lock().unwrap(), |free| *free == 0).unwrap() -= 1;
        Permit(self)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut free = self.0.0.lock().unwrap();
        *free += 1;
        if *free == 1 {
            self.0.1.notify_one();
        }
    }
}

#[test]
fn two_permits() {
    Test::new(|| Semaphore(Mutex::new(2), Condvar::new()))
        .guard("acquire", Semaphore::acquire, |permit| permit)
        .run();
}

#[test]
fn wakes_one_waiter() {
    Test::new(|| (Mutex::new(false), Condvar::new()))
        .op("wait", |(is_open, changed)| {
            drop(changed.wait_while(is_open.lock().unwrap(), |is_open| !*is_open))
        })
        .op("open", |(is_open, changed)| {
            *is_open.lock().unwrap() = true;
            changed.notify_one();
        })
        .run();
}

/// A second guard in one thread is a mistake of the caller.
#[test]
fn forbids_nesting() {
    thread_local!(static DEPTH: std::cell::Cell<u8> = const { std::cell::Cell::new(0) });
    struct Entered;
    impl Drop for Entered {
        fn drop(&mut self) {
            DEPTH.set(0);
        }
    }
    let enter = |_: &()| {
        assert_eq!(DEPTH.replace(1), 0, "entered twice");
        Entered
    };
    Test::new(|| ()).guard("enter", enter, |guard| guard).run();
}

/// An asynchronous lock. If it wakes only one waiter, a future that is dropped takes the wake-up with it.
#[derive(Default)]
struct AsyncLock {
    state: Mutex<(bool, Vec<Waker>)>,
    wakes_one: bool,
}

struct AsyncGuard(&'static AsyncLock);

impl AsyncLock {
    fn try_lock(&'static self, waker: Option<&Waker>) -> Option<AsyncGuard> {
        let (is_held, waiters) = &mut *self.state.lock().unwrap();
        if std::mem::replace(is_held, true) {
            waiters.extend(waker.cloned());
            return None;
        }
        Some(AsyncGuard(self))
    }
}

impl Drop for AsyncGuard {
    fn drop(&mut self) {
        let (is_held, waiters) = &mut *self.0.state.lock().unwrap();
        *is_held = false;
        let count = if self.0.wakes_one { 1 } else { usize::MAX };
        waiters.drain(..count.min(waiters.len())).for_each(Waker::wake);
    }
}

fn async_lock(wakes_one: bool) {
    let state = Mutex::default;
    Test::new(move || AsyncLock {
        state: state(),
        wakes_one,
    })
    .future_guard(
        "lock",
        |lock| {
            poll_fn(|task| {
                lock.try_lock(Some(task.waker()))
                    .map_or(Poll::Pending, |guard| Some(guard).into())
            })
        },
        |guard| guard.op("is_held", |guard| guard.0.state.lock().unwrap().0),
    )
    .try_guard("try_lock", |lock| lock.try_lock(None), |guard| guard)
    .run();
}

#[test]
fn correct_async_lock() {
    async_lock(false);
}

#[test]
fn forgotten_waiter() {
    async_lock(true);
}

/// Both lost updates show only in the result of `get`.
#[test]
fn two_lost_updates() {
    let add_two = |counter: &AtomicU8| counter.store(counter.load(SeqCst) + 2, SeqCst);
    Test::new(<[AtomicU8; 2]>::default)
        .op("increment", |counters| increment(&counters[0]))
        .op("add_two", move |counters| add_two(&counters[1]))
        .op("get", |counters| (counters[0].load(SeqCst), counters[1].load(SeqCst)))
        .run();
}

/// Only one of many lookups uses the value after it has released the lock.
#[test]
fn one_of_many_lookups() {
    let mut test = Test::new(|| (Mutex::new(false), AtomicU8::new(0)))
        .op("insert", |(is_there, value)| {
            let mut is_there = is_there.lock().unwrap();
            value.store(1, SeqCst);
            *is_there = true;
        })
        .op("remove", |(is_there, value)| {
            let mut is_there = is_there.lock().unwrap();
            value.store(0, SeqCst);
            *is_there = false;
        });
    for number in 0..40 {
        test = test.op(&format!("get_{number}"), move |(is_there, value)| {
            let is_there = is_there.lock().unwrap();
            let is_found = *is_there;
            let _held = (number != 27).then_some(is_there);
            is_found.then(|| value.load(SeqCst))
        });
    }
    test.run();
}

/// The queue of a channel, and whether its sender is dropped.
type Channel = (Mutex<VecDeque<Payload>>, AtomicBool);
struct Sender(Arc<Channel>);

impl Drop for Sender {
    fn drop(&mut self) {
        self.0.1.store(true, SeqCst);
    }
}

/// A value can be sent between the receiver's looks at the queue and at the flag.
#[test]
fn lost_before_a_drop() {
    Test::pair(|| {
        let channel = Arc::new(Channel::default());
        (Sender(channel.clone()), channel)
    })
    .first("tx", |tx| {
        tx.op_with("send", |tx, item: Payload| tx.0.0.lock().unwrap().push_back(item))
    })
    .second("rx", |rx| {
        rx.op("try_recv", |rx| {
            let item = rx.0.lock().unwrap().pop_front();
            item.ok_or_else(|| if rx.1.load(SeqCst) { "Disconnected" } else { "Empty" })
        })
    })
    .run();
}

/// Serial runs crash too, since they go on beside a blocked call.
#[test]
fn crashes_beside_a_waiter() {
    Test::new(|| (Mutex::new((false, 0)), Condvar::new()))
        .op("wait", |(state, opened)| {
            let mut state = state.lock().unwrap();
            state.1 += 1;
            opened.wait_while(state, |state| !state.0).unwrap().1 -= 1;
        })
        .op("open", |(state, opened)| {
            let mut state = state.lock().unwrap();
            if state.1 > 0 {
                std::process::abort();
            }
            state.0 = true;
            opened.notify_all();
        })
        .run();
}

/// A push claims a slot and then fills it, so a pop can miss a later push that has finished.
#[test]
fn overtaken_push() {
    Test::new(|| {
        (
            AtomicU8::new(0),
            [const { Mutex::new(None::<Payload>) }; 128],
            Mutex::new(0),
        )
    })
    .op_with("push", |(tail, slots, _), item: Payload| {
        *slots[usize::from(tail.fetch_add(1, SeqCst))].lock().unwrap() = Some(item);
    })
    .op("pop", |(_, slots, head)| {
        let mut head = head.lock().unwrap();
        let item = slots[*head].lock().unwrap().take();
        *head += usize::from(item.is_some());
        item
    })
    .run();
}

/// The push that fills a block of 44 values releases the lock before it has stored its value. A spare slot is made as old crates do.
#[test]
#[allow(invalid_value)]
fn end_of_a_block() {
    Test::new(|| {
        // SAFETY: the slot is never used.
        std::mem::forget(unsafe { std::mem::zeroed::<Payload>() });
        Mutex::new((0, VecDeque::new()))
    })
    .op_with("push", |queue, item: Payload| {
        let mut state = queue.lock().unwrap();
        state.0 += 1;
        let count = state.0;
        if count == 44 {
            drop(state);
            state = queue.lock().unwrap();
        }
        state.1.push_back(item);
        count
    })
    .op("pop_newest", |queue| queue.lock().unwrap().1.pop_back())
    .run();
}
