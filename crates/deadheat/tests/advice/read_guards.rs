use std::sync::RwLock;

static LOCK: RwLock<()> = RwLock::new(());
static mut HITS: u64 = 0;

fn main() {
    let writer = std::thread::spawn(|| {
        let _guard = LOCK.read().unwrap();
        unsafe { HITS = 1 };
    });
    let guard = LOCK.read().unwrap();
    std::hint::black_box(unsafe { HITS });
    drop(guard);
    writer.join().unwrap();
}
