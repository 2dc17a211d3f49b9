//! The Python interpreter that runs in this process, as its launcher describes it (`deadheat/python/hooks.h`).

use crate::base::held::Shared;
use core::cell::Cell;
use core::mem::MaybeUninit;

/// The character data of a Python `str`.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct PythonStrData {
    pub data: *const u8,
    pub len: u32,
    /// The number of bytes per character.
    pub width: u32,
}

/// A frame of Python code.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct PythonFrame {
    /// An address in the C stack frame of the evaluation loop that runs this Python frame.
    pub anchor: u64,
    pub function: PythonStrData,
    pub file: PythonStrData,
    pub line: u32,
}

/// The description of the Python interpreter that deadheat's Python launcher passes to the runtime.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct PythonInterpreterInfo {
    /// The start and the length of the code of `libpython`. The field `launcher` has the same for the launcher.
    pub code: [u64; 2],
    pub launcher: [u64; 2],
    /// The address of the GIL's flag. The next fields locate its mutex and condition variable. All three are 0 until the GIL exists.
    pub gil: u64,
    pub gil_mutex: u64,
    pub gil_condition: u64,
    /// Writes the innermost Python frames of the thread with this stack, and returns their number. It does not enter the runtime.
    pub frames: Option<unsafe extern "C" fn(low: u64, high: u64, frames: *mut PythonFrame, capacity: u32) -> u32>,
}

/// The Python interpreter of this process. All fields are zero if the program is not Python.
pub static INTERPRETER: Shared<Cell<PythonInterpreterInfo>> = Shared::cell(PythonInterpreterInfo {
    code: [0; 2],
    launcher: [0; 2],
    gil: 0,
    gil_mutex: 0,
    gil_condition: 0,
    frames: None,
});

/// Whether the program is a Python interpreter.
#[inline(always)]
pub fn is_on() -> bool {
    INTERPRETER.get().code[1] != 0
}

/// Whether this code address is in `libpython`.
#[inline(always)]
pub fn is_interpreter(pc: u64) -> bool {
    let [start, len] = INTERPRETER.get().code;
    pc.wrapping_sub(start) < len
}

/// Whether this code address is in `libpython` or in deadheat's Python launcher.
pub fn is_internal(pc: u64) -> bool {
    let [start, len] = INTERPRETER.get().launcher;
    is_interpreter(pc) || pc.wrapping_sub(start) < len
}

/// The innermost Python frames of the thread with this stack. The launcher lists them without entering the runtime.
pub fn list_python_frames((low, high): (u64, u64), buffer: &mut [MaybeUninit<PythonFrame>]) -> &[PythonFrame] {
    let Some(list) = INTERPRETER.get().frames else {
        return &[];
    };
    // SAFETY: the launcher fills so many entries of the buffer.
    unsafe {
        let count = list(low, high, buffer.as_mut_ptr().cast(), buffer.len() as u32);
        core::slice::from_raw_parts(buffer.as_ptr().cast(), count as usize)
    }
}
