//! Frames of stacks, and which of them are in the user's code.

use deadheat_model::Known;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// One frame of a call stack: a function and a source location.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Frame {
    /// The demangled name of the function, or its address if the name is not known.
    #[serde(serialize_with = "crate::names::serialize")]
    pub function: String,
    /// Source file; empty if unknown.
    pub file: String,
    /// Line; 0 if unknown.
    pub line: u32,
    /// Column; 0 if unknown.
    pub column: u32,
    /// Whether this frame's function was inlined into its caller, which is the next frame of the stack.
    pub inlined: bool,
    /// Whether the frame is in a dependency that a generated test exercises. Such a frame counts as the user's code.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub under_test: bool,
    /// The executable or shared library that holds the frame's code; empty if unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub module: String,
    /// The directory of compilation that `file` is relative to; empty if `file` is absolute or that is unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub directory: String,
}

/// A function whose name ends in one of these words is taken to lock or wait on behalf of its caller.
const LOCK_WRAPPER_WORDS: [&str; 10] = [
    "lock", "rdlock", "wrlock", "trylock", "spinlock", "locker", "guard", "acquire", "enter", "wait",
];

impl Frame {
    /// The source file, joined to the directory of its compilation if that is known.
    pub fn path(&self) -> PathBuf {
        Path::new(&self.directory).join(&self.file)
    }

    /// Whether the frame has a source line in the user's own code, as opposed to dependencies and system libraries.
    pub fn of_user(&self) -> bool {
        let path = Path::new("/").join(self.path());
        let path = path.to_string_lossy();
        self.is_user_or_dependency() && (self.under_test || !Known::Dependency.has_pattern_in(&path))
    }

    /// Whether the frame is in deadheat's own crate or header that makes the calls of generated tests.
    pub fn is_generated_test_driver(&self) -> bool {
        Known::ScenarioDriver.has_pattern_in(&self.path().to_string_lossy())
    }

    /// Whether the frame has a source line in the user's code or in a dependency, that is, outside the system's headers and Rust's standard
    /// library.
    pub(crate) fn is_user_or_dependency(&self) -> bool {
        let path = self.path();
        let is_system = self.is_generated_test_driver()
            || self.of_system()
            || path.starts_with("/usr")
            || path.to_string_lossy().contains("/rustlib/");
        self.line > 0 && (!is_system || Known::Checkout.starts(&path.to_string_lossy()))
    }

    /// Whether the frame is in Python's headers or standard library, or in code that has no file.
    fn is_in_python_runtime(&self) -> bool {
        let is_installed = self.file.contains("-packages/");
        self.file.starts_with('<')
            || self.file.ends_with("/deadheat_pytest.py")
            || self.file.contains("/include/python3")
            || self.file.contains("/lib/python3") && !is_installed
    }

    /// The file's name without directories.
    pub fn file_name(&self) -> &str {
        self.file.rsplit('/').next().unwrap_or_default()
    }

    /// The qualified function name without return type, arguments, template arguments and closure numbers.
    pub(crate) fn bare_function_name(&self) -> String {
        let (mut name, mut depth) = (String::new(), 0u32);
        for c in self.function.replace("->", "").replace(") const", ")").chars() {
            match c {
                '<' | '(' | '{' | '[' => depth += 1,
                '>' | ')' | '}' | ']' => depth = depth.saturating_sub(1),
                c if depth == 0 => name.push(c),
                _ => {}
            }
        }
        let name = name.split_whitespace().last().unwrap_or_default();
        let name = name.split('.').next().unwrap_or_default();
        let parts = name
            .split("::")
            .filter(|part| !part.is_empty() && !part.starts_with(['$', '\'']));
        parts.collect::<Vec<_>>().join("::")
    }

    pub(crate) fn is_lock_or_wait_wrapper(&self) -> bool {
        let name = self.bare_function_name();
        let last_word = name.rsplit(['_', ':']).next().unwrap_or_default();
        let last_word = &last_word[last_word.rfind(char::is_uppercase).unwrap_or(0)..];
        LOCK_WRAPPER_WORDS.contains(&last_word.to_lowercase().as_str())
    }
}

/// The frames of the user's code, innermost first. A stack without any gives the frames of dependencies, else all that
/// have a line.
pub fn user_frames(stack: &[Frame]) -> Vec<&Frame> {
    let tiers: [fn(&Frame) -> bool; 3] = [Frame::of_user, Frame::is_user_or_dependency, |frame| frame.line > 0];
    let mut candidates = tiers
        .iter()
        .map(|is_in| stack.iter().filter(|f| is_in(f)).collect::<Vec<_>>());
    candidates.find(|frames| !frames.is_empty()).unwrap_or_default()
}

/// The innermost frame of the user's code. A stack without one gives the innermost frame of a dependency, or else the innermost that has a
/// line.
pub fn user_frame(stack: &[Frame]) -> Option<&Frame> {
    user_frames(stack).first().copied()
}

impl Frame {
    /// The frame's source location as `file:line:column`, without the parts that are unknown. Empty if the file is unknown.
    pub fn place(&self) -> String {
        place(&self.file, self.line, self.column)
    }

    /// Whether the frame is in a system header or in the standard library of Rust, C++ or Python, and so not in the user's code.
    pub fn of_system(&self) -> bool {
        // A toolchain outside /usr, such as conda's, has these directories below its own, or in its debug information.
        let is_standard = ["/rustlib/src/rust/library/", "/include/c++/", "/libstdc++-v3/"]
            .iter()
            .any(|part| self.file.contains(part));
        Known::System.starts(&self.file) || is_standard || self.is_in_python_runtime()
    }
}

/// The innermost frame that has a line in the user's own code. If there is none, the innermost frame with a line in other code.
pub fn own(stack: &[Frame]) -> Option<&Frame> {
    user_frame(stack)
}

/// Removes the `..` components from a path: `/usr/lib/gcc/../../include` becomes `/usr/include`.
pub(crate) fn normal(path: &str) -> String {
    if !path.contains("/../") {
        return path.into();
    }
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match (part, parts.last()) {
            ("..", Some(last)) if !last.is_empty() && *last != ".." => {
                parts.pop();
            }
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

pub(crate) fn place(file: &str, line: u32, column: u32) -> String {
    match (file, line, column) {
        ("", ..) => String::new(),
        (file, 0, _) => file.into(),
        (file, line, 0) => format!("{file}:{line}"),
        (file, line, column) => format!("{file}:{line}:{column}"),
    }
}

pub(crate) fn is_same_line(a: &Frame, b: &Frame) -> bool {
    a.line == b.line && a.file_name() == b.file_name() && a.path() == b.path()
}

pub(crate) fn is_same_line_and_column(a: &Frame, b: &Frame) -> bool {
    a.column == b.column && is_same_line(a, b)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(function: &str, directory: &str, file: &str) -> Frame {
        Frame {
            function: function.into(),
            directory: directory.into(),
            file: file.into(),
            line: 1,
            ..Frame::default()
        }
    }

    #[test]
    fn libraries_and_dependencies_are_not_the_users_code() {
        for (directory, file, expected) in [
            ("/user/shop", "src/shop.cpp", true),
            ("", "/usr/src/app/src/shop.cpp", true),
            ("", "/usr/include/c++/12/mutex", false),
            ("", "/opt/gcc/include/c++/14/mutex", false),
            (
                "/user/.cargo/registry/src/index/parking_lot-0.12.3",
                "src/raw_mutex.rs",
                false,
            ),
            ("/user/shop/build", "_deps/fmt-src/src/format.cc", false),
        ] {
            assert_eq!(frame("f", directory, file).of_user(), expected, "{file}");
        }
    }

    #[test]
    fn bare_names_do_not_depend_on_types_or_closure_numbers() {
        for (function, bare) in [
            ("void ns::Queue<int>::push<long>(long&&) const", "ns::Queue::push"),
            ("main::$_3::operator()() const", "main::operator"),
            ("store::tests::oversell::{closure#1}", "store::tests::oversell"),
            ("(anonymous namespace)::work(void*)", "work"),
            ("work.llvm.123", "work"),
        ] {
            assert_eq!(frame(function, "", "a.c").bare_function_name(), bare);
        }
    }
}
