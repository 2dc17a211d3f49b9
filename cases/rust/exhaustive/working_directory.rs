//@ expect: order
// Two threads each change the working directory and read it back.
use std::{env, thread};

fn visit(directory: &str) {
    env::set_current_dir(directory).unwrap();
    assert_eq!(env::current_dir().unwrap().to_str(), Some(directory));
}

fn main() {
    let threads = ["/usr", "/etc"].map(|directory| thread::spawn(move || visit(directory)));
    threads.into_iter().for_each(|thread| thread.join().unwrap());
}
