//@ expect: order
// Only one side has a fence, which is written as `lock not` in assembly.
use std::cell::UnsafeCell;
use std::sync::atomic::{
    AtomicBool,
    Ordering::{Acquire, Release},
};
use std::thread;

static WORK: AtomicBool = AtomicBool::new(false);
static ASLEEP: AtomicBool = AtomicBool::new(false);

// A full fence on x86-64: a locked instruction on a local that nobody else sees.
fn full_fence() {
    let dummy = UnsafeCell::new(0usize);
    unsafe { std::arch::asm!("lock not qword ptr [{0}]", in(reg) dummy.get(), options(nostack, preserves_flags)) };
}

fn main() {
    let sleeper = thread::spawn(|| {
        ASLEEP.store(true, Release);
        WORK.load(Acquire)
    });
    WORK.store(true, Release);
    full_fence();
    let wakes = ASLEEP.load(Acquire);
    let sees_work = sleeper.join().unwrap();
    assert!(wakes || sees_work, "the sleeper misses its work, and nobody wakes it");
}
