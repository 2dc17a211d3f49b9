//! Calls that the scheduler does not model.

use crate::base::held::Held;
use alloc::string::ToString;
use alloc::vec::Vec;
use deadheat_wire::record::{Notice, Record};

static UNMODELLED_CALL_COUNTS: Held<Vec<(&'static str, u64)>> = Held::new(Vec::new());

/// Counts a call that is executed although the scheduler does not model it.
pub fn not_modelled(call: &'static str) {
    let calls = &mut *UNMODELLED_CALL_COUNTS.borrow_mut();
    match calls.iter_mut().find(|c| c.0 == call) {
        Some(known) => known.1 += 1,
        None => calls.push((call, 1)),
    }
}

/// Writes a notice for each unmodelled function that was called, with its number of calls.
pub fn report_unmodelled_calls() {
    for (call, count) in core::mem::take(&mut *UNMODELLED_CALL_COUNTS.borrow_mut()) {
        crate::base::report::write(&Record::Notice(Notice::NotModelled {
            call: call.to_string(),
            count,
        }));
    }
}
