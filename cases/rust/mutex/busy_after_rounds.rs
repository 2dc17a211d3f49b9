//@ expect: atomicity
// A thread takes for granted that `try_lock` succeeds. The rounds before that give too many executions to try them all.
use std::sync::Mutex;
use std::thread;

static ROUNDS: Mutex<u32> = Mutex::new(0);
static LAST: Mutex<u32> = Mutex::new(0);

fn work() {
    for _ in 0..30 {
        *ROUNDS.lock().unwrap() += 1;
    }
    *LAST.try_lock().unwrap() += 1;
}

fn main() {
    for worker in [thread::spawn(work), thread::spawn(work)] {
        worker.join().unwrap();
    }
}
