//@ expect: lost-wakeup
// A wake-up is lost, and the loop sleeps in epoll_wait on an eventfd that only this process has.
use std::fs::File;
use std::io::Write;
use std::os::fd::{AsRawFd, FromRawFd};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
#[repr(C, packed)]
struct Event(u32, u64);
unsafe extern "C" {
    fn epoll_create1(flags: i32) -> i32;
    fn epoll_ctl(set: i32, op: i32, fd: i32, event: *mut Event) -> i32;
    fn epoll_wait(set: i32, events: *mut Event, most: i32, ms: i32) -> i32;
    fn eventfd(start: u32, flags: i32) -> i32;
}
static JOB: AtomicBool = AtomicBool::new(false);
static IDLE: AtomicBool = AtomicBool::new(false);
fn main() {
    let set = unsafe { epoll_create1(0) };
    let bell = unsafe { File::from_raw_fd(eventfd(0, 0)) };
    assert_eq!(unsafe { epoll_ctl(set, 1, bell.as_raw_fd(), &mut Event(1, 0)) }, 0);
    std::thread::scope(|s| {
        s.spawn(|| {
            if !JOB.load(SeqCst) {
                IDLE.store(true, SeqCst); // JOB must be looked at again here
                unsafe { epoll_wait(set, &mut Event(0, 0), 1, -1) };
            }
        });
        JOB.store(true, SeqCst);
        if IDLE.load(SeqCst) {
            (&bell).write_all(&1u64.to_ne_bytes()).unwrap();
        }
    });
}
