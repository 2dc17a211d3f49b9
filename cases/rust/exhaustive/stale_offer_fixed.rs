//@ expect: none
//@ verdict: exhaustive
// An offer with the orderings that it needs.
use std::sync::Arc;
use std::sync::atomic::{
    AtomicUsize,
    Ordering::{Acquire, Relaxed, Release},
};
use std::thread;

const IDLE: usize = 0;
const TAKEN: usize = 99;

struct Exchange {
    state: AtomicUsize, // or the number of the open offer
    word: AtomicUsize,
    check: AtomicUsize,
}

impl Exchange {
    fn offer(&self, n: usize) -> bool {
        self.word.store(n * 10, Relaxed);
        self.check.store(!(n * 10), Relaxed);
        self.state.store(n, Release);
        self.state.compare_exchange(n, IDLE, Relaxed, Relaxed).is_err()
    }
    fn take(&self) -> Option<(usize, usize)> {
        let n = self.state.load(Relaxed);
        if n == IDLE || self.state.compare_exchange(n, TAKEN, Acquire, Relaxed).is_err() {
            return None;
        }
        let (word, check) = (self.word.load(Relaxed), self.check.load(Relaxed));
        (word != 0 && check == !word).then_some((n, word))
    }
}

fn main() {
    let new = AtomicUsize::new;
    let exchange = Arc::new(Exchange {
        state: new(IDLE),
        word: new(0),
        check: new(0),
    });
    let e = exchange.clone();
    let taker = thread::spawn(move || e.take());
    let _ = exchange.offer(1) || exchange.offer(2);
    if let Some((n, word)) = taker.join().unwrap() {
        assert_eq!(word, n * 10, "the word of another offer");
    }
}
