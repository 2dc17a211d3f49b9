//! Stack walks of Python programs. The interpreter's C frames are replaced by labels, pseudo-addresses that stand for Python frames.

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::base::python::{self, PythonFrame, PythonStrData};
use crate::base::report;
use crate::memory::unwind;
use alloc::string::String;
use core::cell::Cell;
use core::mem::MaybeUninit;
use deadheat_wire::python::{Label, PYTHON_STACK_ENTRY_BIT};
use deadheat_wire::record::Record;
use hashbrown::{HashMap, HashSet};

/// The maximum number of Python frames in a stack, and the maximum number of C frames that a walk follows.
const MAX_PYTHON_FRAMES: usize = 16;
const MAX_C_FRAMES: usize = 128;

static RECORDED_PSEUDO_ADDRESSES: Held<HashSet<u64, FixedState>> = Held::new(HashSet::with_hasher(FixedState));

/// A cache of labels (pseudo-addresses that stand for Python frames and types). The key is a hash of a label's strings and number, which is
/// much faster to compute than the label.
static PSEUDO_ADDRESS_BY_DIGEST: Held<HashMap<u64, u64, FixedState>> = Held::new(HashMap::with_hasher(FixedState));

/// A hash of the addresses of Python objects, which shows whether they moved between runs. It is recorded as [`Label::Layout`].
static OBJECT_ADDRESS_HASH: Shared<Cell<u64>> = Shared::cell(0);

/// Mixes the address of a Python object into the hash that shows whether objects moved between runs.
pub fn hash_object_address(object: u64) {
    OBJECT_ADDRESS_HASH.update(|hash| (hash ^ object).wrapping_mul(0x0100_0000_01b3));
}

/// Records the hash of the Python objects' addresses so far. Called just before the first thread is created.
pub fn record_object_address_hash() {
    report::write(&Record::Label(
        OBJECT_ADDRESS_HASH.get() | PYTHON_STACK_ENTRY_BIT,
        Label::Layout,
    ));
}

/// The label (a pseudo-address for use in stacks) for these strings and this number. It is the same in every run, and its meaning is
/// recorded once.
pub fn intern_pseudo_address(parts: [&[u8]; 2], number: u64, meaning: impl FnOnce() -> Label) -> u64 {
    let digest = parts.iter().fold(number, |hash, part| hash_bytes(hash, part));
    if let Some(known) = PSEUDO_ADDRESS_BY_DIGEST.borrow().get(&digest) {
        return *known;
    }
    let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let start = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let label = (parts.iter().copied().flatten().fold(start, mix) % PYTHON_STACK_ENTRY_BIT) | PYTHON_STACK_ENTRY_BIT;
    if RECORDED_PSEUDO_ADDRESSES.borrow_mut().insert(label) {
        report::write(&Record::Label(label, meaning()));
    }
    PSEUDO_ADDRESS_BY_DIGEST.borrow_mut().insert(digest, label);
    label
}

fn hash_bytes(start: u64, bytes: &[u8]) -> u64 {
    let mix = |hash: u64, word: u64| {
        let product = u128::from(hash ^ word ^ 0x243f_6a88_85a3_08d3) * 0x9e37_79b9_7f4a_7c15;
        product as u64 ^ (product >> 64) as u64
    };
    let (words, rest) = bytes.as_chunks::<8>();
    let last = rest.iter().fold(1, |word, byte| word << 8 | u64::from(*byte));
    let words = words.iter().map(|word| u64::from_le_bytes(*word));
    words.chain([last]).fold(mix(start, 0), mix)
}

impl PythonStrData {
    fn as_bytes(&self) -> &[u8] {
        // SAFETY: the characters of a string that a live frame refers to.
        unsafe { core::slice::from_raw_parts(self.data, self.len as usize * self.width as usize) }
    }

    fn decode_to_string(&self) -> String {
        let code = |bytes: &[u8]| bytes.iter().rfold(0, |code, byte| code << 8 | u32::from(*byte));
        let characters = self.as_bytes().chunks(self.width as usize).map(code);
        characters
            .map(|code| char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER))
            .collect()
    }
}

fn pseudo_address_of_frame(frame: &PythonFrame) -> u64 {
    intern_pseudo_address(
        [frame.function.as_bytes(), frame.file.as_bytes()],
        frame.line.into(),
        || Label::Frame {
            function: frame.function.decode_to_string(),
            file: frame.file.decode_to_string(),
            line: frame.line,
        },
    )
}

/// The stack frame of the C extension's call that led to `own`, a frame of deadheat's Python launcher; `own` itself if no extension made
/// the call. Lock cycles and conflicting operations are identified by such calls.
pub fn extension_caller_frame(own: Frame) -> Frame {
    let bounds = crate::memory::stack::bounds(own.stack);
    let mut frames = core::iter::successors(Some(own), |at| unwind::up(*at, false, bounds));
    let outside = frames.find(|at| python::is_interpreter(at.pc) || !python::is_internal(at.pc));
    outside.filter(|at| !python::is_interpreter(at.pc)).unwrap_or(own)
}

/// Walks a Python program's stack for [`crate::memory::stack::frames`]. Of the interpreter's C frames, only the first is kept, and any
/// function that an extension has called.
#[inline(never)]
pub fn walk(mut at: Frame, mut exact: bool, bounds: (u64, u64), most: usize, visit: &mut dyn FnMut(Frame)) {
    visit(at);
    if at.pc & PYTHON_STACK_ENTRY_BIT != 0 || most <= 1 {
        return;
    }
    // Most short walks end inside the extension, and need no Python frames.
    let mut most = most;
    while let Some(up) =
        unwind::up(at, exact, bounds).filter(|up| !python::is_internal(at.pc) && !python::is_internal(up.pc))
    {
        visit(up);
        (at, exact, most) = (up, false, most - 1);
        if most == 1 {
            return;
        }
    }
    let mut buffer = [MaybeUninit::<PythonFrame>::uninit(); MAX_PYTHON_FRAMES];
    let frames = python::list_python_frames(bounds, &mut buffer[..MAX_PYTHON_FRAMES.min(most)]);
    let (mut frames, mut left, mut is_visited) = (frames.iter().peekable(), most - 1, true);
    let mut emit = |frame: Frame| {
        if left > 0 {
            left -= 1;
            visit(frame);
        }
        left > 0
    };
    for _ in 0..MAX_C_FRAMES {
        let Some(up) = unwind::up(at, exact, bounds) else { break };
        while let Some(frame) = frames.next_if(|frame| frame.anchor < up.stack) {
            if !emit(Frame {
                pc: pseudo_address_of_frame(frame),
                ..at
            }) {
                return;
            }
            is_visited = true;
        }
        let is_kept = !python::is_internal(up.pc);
        if is_kept && (!is_visited && !emit(at) || !emit(up)) {
            return;
        }
        (at, exact, is_visited) = (up, false, is_kept);
    }
}
