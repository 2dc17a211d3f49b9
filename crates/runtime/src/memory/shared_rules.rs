//! A cache of unwind rules that all runs forked from one checkpoint share. A short run would spend a fifth of its time looking them up.
//!
//! A rule depends only on the code, so no run can affect another. Each entry holds the rule, and the XOR of the rule and its code address.
//! So an entry that a killed process has left half written matches no address.

use crate::base::held::Shared;
use crate::base::sys::sys;
use core::cell::Cell;
use core::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The address at which the table is mapped, far from the program's own mappings.
const ADDRESS: usize = 0x1300_4000_0000;
const SLOTS: usize = 1 << 13;

type Table = [[AtomicU64; 2]; SLOTS];

static TABLE: Shared<Cell<Option<&'static Table>>> = Shared::cell(None);

/// Maps the table of unwind rules that processes forked from this one share.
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

/// Stops using the shared unwind rules, because this process's loaded modules differ from those of the checkpoint.
pub fn leave() {
    TABLE.set(None);
}

fn slot(code: u64) -> Option<&'static [AtomicU64; 2]> {
    Some(&TABLE.get()?[(code.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - SLOTS.ilog2())) as usize])
}

/// The unwind rule that some run has stored for this code address. A valid rule is never 0.
pub fn get(code: u64) -> Option<u64> {
    let [mixed, rule] = slot(code)?.each_ref().map(|word| word.load(Relaxed));
    (rule != 0 && mixed ^ rule == code).then_some(rule)
}

/// Stores the unwind rule for this code address in the shared table.
pub fn put(code: u64, rule: u64) {
    if let Some([mixed, own]) = slot(code) {
        mixed.store(code ^ rule, Relaxed);
        own.store(rule, Relaxed);
    }
}
