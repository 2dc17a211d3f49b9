//! Identifies the library that a generated test exercises. The test only calls that library, so reports show the library's source lines.

use crate::frame::Frame;
use deadheat_model::Known;

/// The directory of the dependency that a frame is in.
fn dependency_root(frame: &Frame) -> Option<String> {
    let path = format!("/{}", frame.path().display());
    let marker = Known::Dependency
        .name_patterns()
        .iter()
        .find(|directory| path.contains(**directory))?;
    let start = path.rfind(marker)? + marker.len();
    // A registry has a directory for each index.
    let names = path[start..]
        .split_inclusive('/')
        .take(1 + usize::from(*marker == "/registry/src/"));
    Some(path[..start + names.filter(|name| name.ends_with('/')).map(str::len).sum::<usize>()].into())
}

/// If a stack is inside an operation of a generated test, sets `under_test` on the frames of the dependency that the operation calls
/// directly.
pub fn mark_library(stack: &mut [Frame]) {
    let Some(driver) = stack.iter().position(Frame::is_generated_test_driver) else {
        return;
    };
    let is_operation = |frame: &Frame| {
        frame.of_user()
            && ["{closure", "operator()"]
                .iter()
                .any(|name| frame.function.contains(name))
    };
    let called = stack[..driver]
        .iter()
        .rfind(|frame| frame.is_user_or_dependency() && !is_operation(frame));
    let Some(library) = called.and_then(dependency_root) else {
        return;
    };
    for frame in &mut stack[..driver] {
        frame.under_test = dependency_root(frame).is_some_and(|own| own == library);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marked(frames: &[(&str, &str)]) -> Vec<bool> {
        let frame = |(function, file): &(&str, &str)| Frame {
            function: (*function).into(),
            file: (*file).into(),
            line: 7,
            ..Frame::default()
        };
        let mut stack = Vec::from_iter(frames.iter().map(frame));
        mark_library(&mut stack);
        stack.iter().map(|frame| frame.under_test).collect()
    }

    #[test]
    fn only_the_library_that_an_operation_calls_is_marked() {
        let lock = ("lock", "/c/registry/src/index/lock_api-0.4.1/src/mutex.rs");
        let send = ("send", "/c/registry/src/index/flume-0.10.3/src/lib.rs");
        let (operation, driver) = (
            ("t::{closure#0}", "tests/t.rs"),
            ("call", "third-party/deadheat-api/src/execution.rs"),
        );
        assert_eq!(marked(&[lock, send, operation, driver]), [false, true, false, false]);
        assert_eq!(marked(&[lock, ("push", "src/lib.rs"), operation, driver]), [false; 4]);
        assert_eq!(marked(&[lock, send, operation]), [false; 3]);
    }
}
