//! A cache of unwind rules that is shared by all runs forked from one checkpoint (a process paused after the program's start-up). A short
//! run would spend a fifth of its time looking them up.
//!
//! A rule depends only on the code, so no run can affect another. Each entry holds the rule, and the XOR of the rule and its code address.
//! So an entry that a killed process has left half written matches no address.

use crate::base::held::Shared;
use crate::base::sys::sys;
use core::cell::Cell;
use core::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The address at which the table is mapped, far from the program's own mappings.
const RULE_TABLE_ADDRESS: usize = 0x1300_4000_0000;
const RULE_TABLE_SLOTS: usize = 1 << 13;

type UnwindRuleTable = [[AtomicU64; 2]; RULE_TABLE_SLOTS];

static SHARED_UNWIND_RULES: Shared<Cell<Option<&'static UnwindRuleTable>>> = Shared::cell(None);

/// Maps the table of unwind rules that processes forked from this one share.
pub fn map_unwind_rule_table() {
    if SHARED_UNWIND_RULES.get().is_some() {
        return;
    }
    let flags = libc::MAP_SHARED | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
    // SAFETY: a new mapping of zeroes that replaces nothing and is never removed.
    unsafe {
        let at = sys!(
            libc::SYS_mmap,
            RULE_TABLE_ADDRESS,
            size_of::<UnwindRuleTable>(),
            libc::PROT_READ | libc::PROT_WRITE,
            flags,
            -1i32,
            0usize
        );
        SHARED_UNWIND_RULES
            .set((at == RULE_TABLE_ADDRESS as isize).then(|| &*(RULE_TABLE_ADDRESS as *const UnwindRuleTable)));
    }
}

/// Stops using the shared unwind rules, because this process's loaded modules differ from those of the process that it was forked from.
pub fn leave() {
    SHARED_UNWIND_RULES.set(None);
}

fn slot_for_code_address(code: u64) -> Option<&'static [AtomicU64; 2]> {
    Some(
        &SHARED_UNWIND_RULES.get()?
            [(code.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - RULE_TABLE_SLOTS.ilog2())) as usize],
    )
}

/// The unwind rule that some run has stored for this code address. A valid rule is never 0.
pub fn get(code: u64) -> Option<u64> {
    let [mixed, rule] = slot_for_code_address(code)?.each_ref().map(|word| word.load(Relaxed));
    (rule != 0 && mixed ^ rule == code).then_some(rule)
}

/// Stores the unwind rule for this code address in the shared table.
pub fn put(code: u64, rule: u64) {
    if let Some([mixed, own]) = slot_for_code_address(code) {
        mixed.store(code ^ rule, Relaxed);
        own.store(rule, Relaxed);
    }
}
