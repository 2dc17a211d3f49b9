//! A finding as a person reads it: without control characters, and with the user's frames in front.

use crate::finding::{Finding, Frame};
use serde_json::Value;

/// The text with each control character but the tab written as an escape, so that a terminal cannot act on it.
pub fn printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c.is_control() && c != '\t' {
            true => out.extend(c.escape_default()),
            false => out.push(c),
        }
    }
    out
}

/// The finding with all its texts printable.
pub fn sanitised(finding: &Finding) -> Finding {
    fn sanitise(value: &mut Value) {
        match value {
            Value::String(text) => *text = printable(text),
            Value::Array(items) => items.iter_mut().for_each(sanitise),
            Value::Object(fields) => fields.values_mut().for_each(sanitise),
            _ => {}
        }
    }
    let mut value = serde_json::to_value(finding).unwrap_or_default();
    sanitise(&mut value);
    serde_json::from_value(value).unwrap_or_else(|_| finding.clone())
}

/// The user's frames, each run of them with the library function that it calls. A stack without any is kept whole.
pub fn folded(stack: &[Frame]) -> Vec<&Frame> {
    let calls = |index: usize| stack.get(index + 1).is_some_and(Frame::of_user);
    let first = stack.iter().position(Frame::of_user);
    let is_kept =
        |(index, frame): &(usize, &Frame)| first.is_none_or(|first| frame.of_user() || *index < first && calls(*index));
    stack
        .iter()
        .enumerate()
        .filter(is_kept)
        .map(|(_, frame)| frame)
        .collect()
}

/// A frame's place, with a crate or a system header named by itself instead of by its directory on this machine.
pub fn place(frame: &Frame) -> String {
    let place = frame.place();
    let path = frame.path();
    let in_registry = path
        .to_str()
        .and_then(|path| path.split_once("/registry/src/")?.1.split_once('/'));
    match in_registry {
        Some((_, in_crate)) => format!("{in_crate}{}", place.strip_prefix(&frame.file).unwrap_or_default()),
        None => place,
    }
}

/// A variable's name without the members that belong to a standard library's type.
pub fn declared_name(name: &str) -> &str {
    let inside = ["._M_", ".__a_", ".__ptr_", ".v.value", ".p.value"];
    &name[..inside
        .iter()
        .filter_map(|member| name.find(member))
        .min()
        .unwrap_or(name.len())]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(file: &str) -> Frame {
        Frame {
            file: file.into(),
            line: 7,
            ..Frame::default()
        }
    }

    #[test]
    fn control_characters_become_escapes() {
        assert_eq!(
            printable("é\t\x1b]0;title\x07\u{9b}"),
            "é\t\\u{1b}]0;title\\u{7}\\u{9b}"
        );
    }

    #[test]
    fn a_deep_library_stack_is_folded_to_its_entry() {
        let library = "/user/.cargo/registry/src/index/lock-0.1.0/src/raw.rs";
        let stack = [library, library, "src/a.rs", library, "src/b.rs", library].map(frame);
        assert_eq!(folded(&stack), [&stack[1], &stack[2], &stack[4]]);
        assert_eq!(folded(&stack[..2]).len(), 2);
        assert_eq!(place(&stack[0]), "lock-0.1.0/src/raw.rs:7");
    }
}
