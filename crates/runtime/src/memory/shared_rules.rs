//! The unwind rules that the runs of one checkpoint share. A short run would spend a fifth of its time looking them up.
//!
//! A rule depends only on the code, so no run can affect another. Each entry has its rule, and that mixed with its code address. So an
//! entry that a killed process has left half written matches no address.

use crate::base::held::Shared;
use crate::base::sys::sys;
use core::cell::Cell;
use core::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Far from the program's own mappings.
const ADDRESS: usize = 0x1300_4000_0000;
const SLOTS: usize = 1 << 13;

type Table = [[AtomicU64; 2]; SLOTS];

static TABLE: Shared<Cell<Option<&'static Table>>> = Shared::cell(None);

/// Makes the table that this process's forks share.
pub fn create() {
    if TABLE.get().is_some() {
        return;
    }
    let flags = libc::MAP_SHARED | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
    // SAFETY: a new mapping of zeroes that replaces nothing and is never removed.
    unsafe {
        let at = sys!(
            libc::SYS_mmap,
            ADDRESS,
            size_of::<Table>(),
            libc::PROT_READ | libc::PROT_WRITE,
            flags,
            -1i32,
            0usize
        );
        TABLE.set((at == ADDRESS as isize).then(|| &*(ADDRESS as *const Table)));
    }
}

/// This process has other modules than the checkpoint.
pub fn leave() {
    TABLE.set(None);
}

fn slot(code: u64) -> Option<&'static [AtomicU64; 2]> {
    Some(&TABLE.get()?[(code.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - SLOTS.ilog2())) as usize])
}

/// The rule that a run has stored for this address. No rule is 0.
pub fn get(code: u64) -> Option<u64> {
    let [mixed, rule] = slot(code)?.each_ref().map(|word| word.load(Relaxed));
    (rule != 0 && mixed ^ rule == code).then_some(rule)
}

/// Stores a rule.
pub fn put(code: u64, rule: u64) {
    if let Some([mixed, own]) = slot(code) {
        mixed.store(code ^ rule, Relaxed);
        own.store(rule, Relaxed);
    }
}
