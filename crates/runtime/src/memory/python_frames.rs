//! Stack walks of Python programs. The interpreter's C frames are replaced by labels, pseudo-addresses that stand for Python frames.

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::base::python::{self, PythonFrame, Text};
use crate::base::report;
use crate::memory::unwind;
use alloc::string::String;
use core::cell::Cell;
use core::mem::MaybeUninit;
use deadheat_wire::python::{LABEL, Label};
use deadheat_wire::record::Record;
use hashbrown::{HashMap, HashSet};

/// The maximum number of Python frames in a stack, and the maximum number of C frames that a walk follows.
const PYTHON_FRAMES: usize = 16;
const C_FRAMES: usize = 128;

static RECORDED: Held<HashSet<u64, FixedState>> = Held::new(HashSet::with_hasher(FixedState));

/// A cache of labels, keyed by a digest of their parts, which is much faster to compute than the label.
static KNOWN: Held<HashMap<u64, u64, FixedState>> = Held::new(HashMap::with_hasher(FixedState));

/// A hash of the addresses of Python objects, which shows whether they moved between runs. It is recorded as [`Label::Layout`].
static LAYOUT: Shared<Cell<u64>> = Shared::cell(0);

/// Mixes the address of a Python object into the hash that shows whether objects moved between runs.
pub fn note_address(object: u64) {
    LAYOUT.update(|hash| (hash ^ object).wrapping_mul(0x0100_0000_01b3));
}

/// Records the hash of the Python objects' addresses so far. Called just before the first thread is created.
pub fn record_layout() {
    report::write(&Record::Label(LAYOUT.get() | LABEL, Label::Layout));
}

/// The label (a pseudo-address for use in stacks) for these strings and this number. It is the same in every run, and its meaning is
/// recorded once.
pub fn label(parts: [&[u8]; 2], number: u64, meaning: impl FnOnce() -> Label) -> u64 {
    let digest = parts.iter().fold(number, |hash, part| digest(hash, part));
    if let Some(known) = KNOWN.borrow().get(&digest) {
        return *known;
    }
    let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let start = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let label = (parts.iter().copied().flatten().fold(start, mix) % LABEL) | LABEL;
    if RECORDED.borrow_mut().insert(label) {
        report::write(&Record::Label(label, meaning()));
    }
    KNOWN.borrow_mut().insert(digest, label);
    label
}

fn digest(start: u64, bytes: &[u8]) -> u64 {
    let mix = |hash: u64, word: u64| {
        let product = u128::from(hash ^ word ^ 0x243f_6a88_85a3_08d3) * 0x9e37_79b9_7f4a_7c15;
        product as u64 ^ (product >> 64) as u64
    };
    let (words, rest) = bytes.as_chunks::<8>();
    let last = rest.iter().fold(1, |word, byte| word << 8 | u64::from(*byte));
    let words = words.iter().map(|word| u64::from_le_bytes(*word));
    words.chain([last]).fold(mix(start, 0), mix)
}

impl Text {
    fn bytes(&self) -> &[u8] {
        // SAFETY: the characters of a string that a live frame refers to.
        unsafe { core::slice::from_raw_parts(self.data, self.len as usize * self.width as usize) }
    }

    fn string(&self) -> String {
        let code = |bytes: &[u8]| bytes.iter().rfold(0, |code, byte| code << 8 | u32::from(*byte));
        let characters = self.bytes().chunks(self.width as usize).map(code);
        characters
            .map(|code| char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER))
            .collect()
    }
}

fn label_of(frame: &PythonFrame) -> u64 {
    label([frame.function.bytes(), frame.file.bytes()], frame.line.into(), || {
        Label::Frame {
            function: frame.function.string(),
            file: frame.file.string(),
            line: frame.line,
        }
    })
}

/// The frame of the extension's call that led to the launcher's frame `own`, or else `own`. Lock cycles and edges are identified by such
/// calls.
pub fn caller(own: Frame) -> Frame {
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
    if at.pc & LABEL != 0 || most <= 1 {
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
    let mut buffer = [MaybeUninit::<PythonFrame>::uninit(); PYTHON_FRAMES];
    let frames = python::list_frames(bounds, &mut buffer[..PYTHON_FRAMES.min(most)]);
    let (mut frames, mut left, mut is_visited) = (frames.iter().peekable(), most - 1, true);
    let mut emit = |frame: Frame| {
        if left > 0 {
            left -= 1;
            visit(frame);
        }
        left > 0
    };
    for _ in 0..C_FRAMES {
        let Some(up) = unwind::up(at, exact, bounds) else { break };
        while let Some(frame) = frames.next_if(|frame| frame.anchor < up.stack) {
            if !emit(Frame {
                pc: label_of(frame),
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
