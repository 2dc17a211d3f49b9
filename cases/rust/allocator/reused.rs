//@ expect: none
// A global allocator that does not call malloc hands one block to two threads in turn.
use std::alloc::{GlobalAlloc, Layout};
use std::sync::Mutex;
use std::sync::atomic::{AtomicPtr, Ordering::*};

static mut ARENA: [u128; 1 << 16] = [0; 1 << 16];
/// Bytes used, and the last freed block of 64 bytes.
struct Pool(Mutex<(usize, usize)>);
unsafe impl GlobalAlloc for Pool {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let mut state = self.0.lock().unwrap();
        if layout.size() == 64 && state.1 != 0 {
            return std::mem::take(&mut state.1) as *mut u8;
        }
        let block = (&raw mut ARENA as usize + state.0).next_multiple_of(layout.align().max(64));
        state.0 = block + layout.size() - &raw mut ARENA as usize;
        block as *mut u8
    }
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if layout.size() == 64 {
            self.0.lock().unwrap().1 = block as usize;
        }
    }
}
#[global_allocator]
static POOL: Pool = Pool(Mutex::new((0, 0)));

fn main() {
    let shared = AtomicPtr::new(Box::into_raw(Box::new([0u64; 8])));
    let replace = || {
        for _ in 0..3 {
            let mut old = unsafe { Box::from_raw(shared.swap(Box::into_raw(Box::new([1; 8])), AcqRel)) };
            std::hint::black_box(&mut old)[0] = 2;
        }
    };
    std::thread::scope(|s| drop([s.spawn(replace), s.spawn(replace)]));
}
