//! Three threads send boxed numbers through a bounded channel to one that adds them up.

use std::sync::mpsc;
use std::thread;

const MESSAGES: u64 = 200_000;

fn main() {
    let (sender, receiver) = mpsc::sync_channel(256);
    thread::scope(|scope| {
        for sender in [sender.clone(), sender.clone(), sender] {
            scope.spawn(move || (0..MESSAGES).for_each(|number| sender.send(Box::new(number)).unwrap()));
        }
        let sum: u64 = receiver.iter().map(|number| *number).sum();
        assert_eq!(sum, 3 * MESSAGES * (MESSAGES - 1) / 2);
    });
}
