//! What instrumented code calls around library code: the hashes of containers, and functions without bitcode.

use super::nodes;
use crate::base::bytes::c_string;
use crate::base::held::Held;
use alloc::vec::Vec;
use deadheat_wire::trace::{self, note, source};
use libc::c_char;

/// Distinct hashes of one run that collide. A look-up among them is linear.
const MAX_COLLIDING: usize = 256;
/// Functions without bitcode that one run names, and bytes of each name.
const MAX_NAMED: usize = 32;
const MAX_NAME: usize = 300;

static COLLIDING: Held<Vec<u64>> = Held::new(Vec::new());
/// The address of each name, and the first word of its note.
static NAMED: Held<Vec<(*const c_char, *mut u32)>> = Held::new(Vec::new());

/// The hash that a container is to use. It is the same for a key throughout the run.
#[unsafe(no_mangle)]
extern "C" fn dh_sym_hash(hash: u64) -> u64 {
    let colliding = &mut *COLLIDING.borrow_mut();
    match colliding.binary_search(&hash) {
        Ok(_) => 0,
        Err(_) if colliding.len() >= MAX_COLLIDING => hash,
        Err(at) => {
            colliding.insert(at, hash);
            0
        }
    }
}

/// After a call that got input: the callee has no instrumentation if the thread's slot still names it.
#[unsafe(no_mangle)]
unsafe extern "C" fn dh_sym_called(slot: &mut usize, callee: usize, name: *const c_char) {
    if core::mem::take(slot) != callee || !nodes::on() {
        return;
    }
    nodes::count(trace::FOREIGN_AT);
    let named = &mut *NAMED.borrow_mut();
    if let Some((_, word)) = named.iter().find(|(known, _)| *known == name) {
        // SAFETY: the note's first word, in the mapped trace.
        unsafe {
            let calls = source::split(word.read_unaligned()).1;
            word.write_unaligned(source::number(note::FOREIGN, (calls + 1).min(0xff_ffff)));
        }
    } else if named.len() < MAX_NAMED {
        // SAFETY: a constant string of the pass.
        let text = unsafe { c_string(name) };
        let word = nodes::name(source::number(note::FOREIGN, 1), &text[..text.len().min(MAX_NAME)]);
        named.extend(word.map(|word| (name, word)));
    }
}
