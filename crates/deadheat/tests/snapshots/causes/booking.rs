use seatpool::Pool;
use std::sync::{Arc, Mutex};
use std::thread;

struct Hall {
    pool: Pool,
    taken: Mutex<[bool; 8]>,
}

impl Hall {
    fn book(&self) -> usize {
        let seat = self.pool.take().expect("eight seats are enough for three pairs");
        let mut taken = self.taken.lock().unwrap();
        assert!(!taken[seat], "seat {seat} is booked twice");
        taken[seat] = true;
        seat
    }

    fn leave(&self, seat: usize) {
        self.taken.lock().unwrap()[seat] = false;
        self.pool.give(seat);
    }
}

#[test]
fn pairs_come_and_go() {
    let hall = Arc::new(Hall {
        pool: Pool::new(8),
        taken: Mutex::new([false; 8]),
    });
    let guests = [(); 3].map(|()| {
        let hall = hall.clone();
        thread::spawn(move || {
            for _ in 0..300 {
                let (a, b) = (hall.book(), hall.book());
                hall.leave(a);
                hall.leave(b);
            }
        })
    });
    for guest in guests {
        guest.join().unwrap();
    }
}
