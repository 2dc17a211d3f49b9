//! Detects races on the heap blocks that a [prebuilt] library frees or reallocates.
//!
//! Freeing is the only write of such a library that the runtime sees, and it can race with the program's own accesses to the block.

use crate::base::frames::Frame;
use crate::detect::check::{Use, purpose};
use crate::detect::{library_order, range, statements};
use crate::direct::targets;
use crate::memory::heap;
use crate::prebuilt;
use crate::sched::token;
use crate::site::{LIBRARY_FREE, LIBRARY_FREE_DESC, Site, registration};
use crate::thread::{Thread, table};

/// Called before the thread frees a block. If the caller, given by the thread's `frame`, is a prebuilt library, checks the free for races.
#[inline]
pub fn before(t: &Thread, block: u64) {
    if prebuilt::is_any_library_patched() && table::all().unjoined.get() > 0 {
        check_free_for_races(t, block);
    }
}

fn check_free_for_races(t: &Thread, block: u64) {
    let (caller, call) = (t.frame.get(), t.library_call.get());
    // A function that ends with a jump to `free` has left no frame.
    let is_tail_call = (caller.pc, caller.stack) == (call.pc, call.stack);
    if !is_tail_call && prebuilt::with_library(caller.pc, |library| library.is_language_runtime) != Some(false) {
        return;
    }
    let Some(is_target) = registration::switched_on(LIBRARY_FREE.id, LIBRARY_FREE.kind) else {
        return;
    };
    let (len, pc) = (heap::usable(block), caller.pc - 1);
    let frame = Frame { pc, ..caller };
    match purpose() {
        Use::Granules => range::granules::<true>(block, len as i64, LIBRARY_FREE_DESC),
        Use::Statements => {
            library_order::on_possible_library_entry(t.id, pc);
            statements::check(block, len, LIBRARY_FREE_DESC, frame);
        }
        // Libraries free many other blocks, so only the thread at the program's own statement is postponed.
        Use::Nothing
            if is_target && !targets::are_spent() && token::would_meet(LIBRARY_FREE.access(t.id, block, len)) =>
        {
            let site = Site {
                target: true,
                ..LIBRARY_FREE
            };
            targets::at_site(&site, block, len, frame);
            t.frame.set(caller);
        }
        Use::Nothing => {}
    }
}
