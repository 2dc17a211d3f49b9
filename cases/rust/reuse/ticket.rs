//@ expect: atomicity
// A block's address serves as its version, and the allocator hands that address out again (ABA).
use std::sync::Mutex;
static PRICE: Mutex<Option<Box<u64>>> = Mutex::new(None);
fn look() -> (usize, u64) {
    let price = PRICE.lock().unwrap();
    let price = price.as_deref().unwrap();
    (price as *const u64 as usize, *price)
}
fn add_one() {
    loop {
        let (ticket, old) = look();
        let mut price = PRICE.lock().unwrap();
        if price.as_deref().unwrap() as *const u64 as usize == ticket {
            *price = Some(Box::new(old + 1));
            return;
        }
    }
}
fn main() {
    *PRICE.lock().unwrap() = Some(Box::new(0));
    std::thread::scope(|s| {
        s.spawn(|| add_one());
        s.spawn(|| (0..4).for_each(|_| add_one()));
    });
    assert_eq!(look().1, 5, "an update was lost");
}
