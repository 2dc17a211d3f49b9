//! Presents stacks and objects in Python's terms, hiding the interpreter's internals.

use deadheat_report::finding::Frame;
use deadheat_wire::python::{LAUNCHER, Label};

/// Converts a label recorded by the runtime to a stack frame, if the label describes a frame of Python code.
pub(super) fn frame(label: &Label) -> Option<Frame> {
    let Label::Frame { function, file, line } = label else {
        return None;
    };
    Some(Frame {
        // Reports leave out what stands in angle brackets, as C++ has its template arguments there.
        function: match function.starts_with('<') {
            true => function.clone(),
            false => function.replace(".<locals>", "").replace(['<', '>'], ""),
        },
        file: file.clone(),
        line: *line,
        ..Frame::default()
    })
}

pub(super) fn is_interpreter(frame: &Frame) -> bool {
    let file = frame.module.rsplit('/').next().unwrap_or_default();
    file == LAUNCHER || deadheat_model::Known::Interpreter.starts(file)
}

/// Removes the interpreter's frames, except for functions that an extension called directly, which lose their source locations.
pub(super) fn fold_interpreter(frames: &mut Vec<Frame>) {
    if !frames.iter().any(is_interpreter) {
        return;
    }
    let is_extension = |frame: &Frame| {
        !is_interpreter(frame) && !frame.module.is_empty() && frame.line > 0 && !frame.module.contains("/libc.so")
    };
    let is_called = Vec::from_iter(frames.iter().skip(1).map(is_extension));
    let mut is_called = is_called.into_iter();
    frames.retain_mut(|frame| {
        let is_kept = is_called.next() == Some(true) || !is_interpreter(frame);
        if is_interpreter(frame) {
            (frame.file, frame.line, frame.column) = Default::default();
            frame
                .function
                .truncate(frame.function.find('.').unwrap_or(frame.function.len()));
        }
        is_kept
    });
}

/// Describes an address inside the Python object of type `of_type` that begins at `start`.
pub(super) fn object_name(of_type: &str, start: u64, address: u64) -> String {
    match address.wrapping_sub(start) {
        0 => format!("`{of_type}` at {start:#x}"),
        offset => format!("`{of_type}` at {start:#x}, offset {offset}"),
    }
}
