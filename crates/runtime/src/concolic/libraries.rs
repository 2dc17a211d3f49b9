//! Hooks that the symbolic build calls around library code: for the hashes of containers, and for calls of uninstrumented functions.

use super::nodes;
use crate::base::bytes::c_string;
use crate::base::held::Held;
use alloc::vec::Vec;
use deadheat_wire::trace::{self, note, source};
use libc::c_char;

/// The maximum number of distinct hashes per run that are forced to collide. A container's look-up among them is linear.
const MAX_COLLIDING: usize = 256;
/// The maximum number of uninstrumented functions that one run names in its trace. `MAX_NAME` limits the bytes of each name.
const MAX_NAMED: usize = 32;
const MAX_NAME: usize = 300;

static COLLIDING: Held<Vec<u64>> = Held::new(Vec::new());
/// For each uninstrumented function named so far, the address of its name and of the trace word that counts its calls.
static NAMED: Held<Vec<(*const c_char, *mut u32)>> = Held::new(Vec::new());

/// Replaces a container's hash by 0 so that keys collide, for the first `MAX_COLLIDING` hashes. A key keeps its result throughout the run.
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

/// Runs after a call with input-dependent arguments. If the thread's `slot` still names the callee, that is uninstrumented and is recorded.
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
