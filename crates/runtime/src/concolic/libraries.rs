//! Hooks that the symbolic build calls around library code: for the hashes of containers, and for calls of uninstrumented functions.

use super::nodes;
use crate::base::bytes::c_string;
use crate::base::held::Held;
use alloc::vec::Vec;
use deadheat_wire::trace::{self, note, source};
use libc::c_char;

/// The maximum number of distinct hashes per run that are forced to collide. A container's look-up among them is linear.
const MAX_FORCED_HASH_COLLISIONS: usize = 256;
/// The maximum number of uninstrumented functions that one run names in its trace. `MAX_FUNCTION_NAME_BYTES` limits the bytes of each name.
const MAX_TRACED_FOREIGN_FUNCTIONS: usize = 32;
const MAX_FUNCTION_NAME_BYTES: usize = 300;

static HASHES_FORCED_TO_COLLIDE: Held<Vec<u64>> = Held::new(Vec::new());
/// For each uninstrumented function named so far, the address of its name and of the trace word that counts its calls.
static TRACED_FOREIGN_FUNCTIONS: Held<Vec<(*const c_char, *mut u32)>> = Held::new(Vec::new());

/// Replaces a container's hash by 0 so that keys collide, for the first `MAX_FORCED_HASH_COLLISIONS` hashes. A key keeps its result throughout the run.
#[unsafe(no_mangle)]
extern "C" fn dh_sym_hash(hash: u64) -> u64 {
    let colliding = &mut *HASHES_FORCED_TO_COLLIDE.borrow_mut();
    match colliding.binary_search(&hash) {
        Ok(_) => 0,
        Err(_) if colliding.len() >= MAX_FORCED_HASH_COLLISIONS => hash,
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
    let named = &mut *TRACED_FOREIGN_FUNCTIONS.borrow_mut();
    if let Some((_, word)) = named.iter().find(|(known, _)| *known == name) {
        // SAFETY: the note's first word, in the mapped trace.
        unsafe {
            let calls = source::split(word.read_unaligned()).1;
            word.write_unaligned(source::number(note::FOREIGN, (calls + 1).min(0xff_ffff)));
        }
    } else if named.len() < MAX_TRACED_FOREIGN_FUNCTIONS {
        // SAFETY: a constant string of the pass.
        let text = unsafe { c_string(name) };
        let word = nodes::name(
            source::number(note::FOREIGN, 1),
            &text[..text.len().min(MAX_FUNCTION_NAME_BYTES)],
        );
        named.extend(word.map(|word| (name, word)));
    }
}
