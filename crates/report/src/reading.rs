//! A finding as a person reads it: without control characters, and with dependencies named by their crates.

use crate::finding::{Finding, Frame};
pub use crate::text::{printable, printable_lines};
use serde_json::Value;
use std::path::Path;

/// A copy of the finding in which the control characters of all strings are escaped.
pub fn sanitised(finding: &Finding) -> Finding {
    fn escape_control_characters(value: &mut Value) {
        match value {
            Value::String(text) => *text = printable(text),
            Value::Array(items) => items.iter_mut().for_each(escape_control_characters),
            Value::Object(fields) => fields.values_mut().for_each(escape_control_characters),
            _ => {}
        }
    }
    let mut value = serde_json::to_value(finding).unwrap_or_default();
    escape_control_characters(&mut value);
    // Not `from_value`: each kind of reader compiles the deserialiser of findings again.
    serde_json::from_slice(value.to_string().as_bytes()).unwrap_or_else(|_| finding.clone())
}

/// The crate or the fetched project that a frame is in: `tokio 1.55.0`, `fmt`.
pub(crate) fn dependency_name(frame: &Frame) -> Option<String> {
    let path = Path::new("/").join(frame.path());
    let after = |marker: &str, skipped: usize| path.to_str()?.split_once(marker)?.1.split('/').nth(skipped);
    if let Some(release) = after("/registry/src/", 1) {
        let is_version = |at: &usize| {
            release[at + 1..]
                .split_once('.')
                .is_some_and(|(major, _)| major.parse::<u32>().is_ok())
        };
        let at = release.match_indices('-').map(|(at, _)| at).find(is_version);
        return Some(at.map_or(release.into(), |at| {
            format!("{} {}", &release[..at], &release[at + 1..])
        }));
    }
    let checkout = after("/git/checkouts/", 0).and_then(|name| Some(name.rsplit_once('-')?.0));
    let fetched = after("/_deps/", 0).map(|name| name.trim_end_matches("-src"));
    checkout.or(fetched).or(after("/subprojects/", 0)).map(String::from)
}

/// A frame's source location. A file of a registry crate is named from the crate's directory on, without the path on this machine.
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
    fn a_dependency_is_named_by_its_crate() {
        let library = frame("/user/.cargo/registry/src/index/sha-1-0.1.0-rc.1/src/raw.rs");
        assert_eq!(place(&library), "sha-1-0.1.0-rc.1/src/raw.rs:7");
        assert_eq!(dependency_name(&library).as_deref(), Some("sha-1 0.1.0-rc.1"));
        assert_eq!(
            dependency_name(&frame("_deps/fmt-src/format.cc")).as_deref(),
            Some("fmt")
        );
        assert_eq!(dependency_name(&frame("src/lib.rs")), None);
    }
}
