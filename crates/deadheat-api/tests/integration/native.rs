//! The stress test that runs without deadheat. Each failure here occurs under every schedule.

use deadheat_api::{Payload, Test};
use std::collections::VecDeque;
use std::sync::{Mutex, RwLock, mpsc};

fn queue() -> Test<Mutex<VecDeque<Payload>>> {
    Test::new(|| Mutex::new(VecDeque::new()))
        .op_with("push", |queue, item: Payload| queue.lock().unwrap().push_back(item))
        .op("pop", |queue| queue.lock().unwrap().pop_front())
}

#[test]
fn a_locked_queue_agrees_with_its_model() {
    queue()
        .model(VecDeque::new, |model| {
            model
                .op_with("push", |queue, item: Payload| queue.push_back(item))
                .op("pop", VecDeque::pop_front)
        })
        .run();
}

#[test]
#[should_panic(expected = "no serial order of the calls gives these results")]
fn a_queue_is_no_stack() {
    queue()
        .model(Vec::new, |model| {
            model
                .op_with("push", |stack, item: Payload| stack.push(item))
                .op("pop", Vec::pop)
        })
        .scenario("[push(1)] push(2) | push(3) [pop()]")
        .run();
}

#[test]
#[should_panic(expected = "the invariant `short` does not hold")]
fn an_invariant_is_checked_after_the_threads() {
    queue()
        .invariant("short", |queue| queue.lock().unwrap().len() < 2)
        .scenario("push(1) | push(2)")
        .run();
}

#[test]
fn a_channel_with_blocking_calls_passes() {
    Test::pair(|| mpsc::sync_channel(1))
        .first("tx", |tx| {
            tx.cloneable()
                .op_with("send", |tx, item: Payload| tx.send(item).is_ok())
        })
        .second("rx", |rx| rx.op("recv", |rx| rx.recv()))
        .run();
}

#[test]
fn guards_pass() {
    Test::new(|| RwLock::new(0))
        .guard(
            "read",
            |lock| lock.read().unwrap(),
            |guard| guard.op("get", |guard| **guard),
        )
        .guard(
            "write",
            |lock| lock.write().unwrap(),
            |guard| guard.op_with("set", |guard, value: u8| **guard = value),
        )
        .run();
}

#[test]
#[should_panic(expected = "the test has no operation `size` so far, only push, pop")]
fn an_exemption_names_an_operation() {
    queue().ignore_result("size").run();
}

#[test]
#[should_panic(expected = "the scenario cannot be read: `push` needs numbers")]
fn a_scenario_is_checked() {
    queue().scenario("push() | pop()").run();
}

#[test]
#[should_panic(expected = "a payload is dropped twice")]
fn a_payload_notices_its_second_drop() {
    let payload = Payload::new(1);
    // SAFETY: a payload's memory is never freed.
    drop(unsafe { std::ptr::read(&payload) });
}

#[test]
#[should_panic(expected = "a serial run panics: it is empty")]
fn a_panic_in_a_serial_run_fails_the_test() {
    queue()
        .op("take", |queue| queue.lock().unwrap().pop_front().expect("it is empty"))
        .scenario("take() | push(1)")
        .run();
}
