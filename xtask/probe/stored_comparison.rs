//! Exits with status 1 if rustc has dropped a comparison that is both stored and branched on.

use std::cell::Cell;
use std::hint::black_box;
use std::process::ExitCode;

const WANTED: u64 = 0x4000;

fn compare(stored: &Cell<bool>, value: u64) -> bool {
    stored.set(value == WANTED);
    value == WANTED
}

#[inline(never)]
fn branch(stored: &Cell<bool>, value: u64) -> u32 {
    if compare(stored, value) {
        black_box(1)
    } else {
        black_box(2) + 5
    }
}

fn main() -> ExitCode {
    let (equal, different) = (Cell::new(false), Cell::new(true));
    branch(black_box(&equal), black_box(WANTED));
    branch(black_box(&different), black_box(1));
    ExitCode::from(u8::from(!black_box(&equal).get() || black_box(&different).get()))
}
