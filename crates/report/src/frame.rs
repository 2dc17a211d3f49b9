//! Frames of stacks, and which of them are in the user's code.

use deadheat_model::Known;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// A place on a stack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Frame {
    /// Function, demangled; or the address if nothing is known.
    #[serde(serialize_with = "crate::names::serialize")]
    pub function: String,
    /// Source file; empty if unknown.
    pub file: String,
    /// Line; 0 if unknown.
    pub line: u32,
    /// Column; 0 if unknown.
    pub column: u32,
    /// Whether it was inlined into the next one.
    pub inlined: bool,
    /// Whether it is in a dependency that a generated test exercises. It then counts as the user's code.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub under_test: bool,
    /// The loaded file that holds the code; empty if unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub module: String,
    /// The directory of compilation that `file` is relative to; empty if `file` is absolute or that is unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub directory: String,
}

/// A function whose name ends in one of these words is taken to lock or wait on behalf of its caller.
const WRAPPER_WORDS: [&str; 10] = [
    "lock", "rdlock", "wrlock", "trylock", "spinlock", "locker", "guard", "acquire", "enter", "wait",
];

impl Frame {
    /// The source file, joined to the directory of its compilation if that is known.
    pub fn path(&self) -> PathBuf {
        Path::new(&self.directory).join(&self.file)
    }

    /// Whether it has a line in the user's own code.
    pub fn of_user(&self) -> bool {
        let path = Path::new("/").join(self.path());
        let path = path.to_string_lossy();
        self.is_application() && (self.under_test || !Known::Dependency.is_in(&path))
    }

    /// Whether it is in the crate or header that executes the scenarios of generated tests.
    pub fn drives_scenario(&self) -> bool {
        Known::ScenarioDriver.is_in(&self.path().to_string_lossy())
    }

    /// Whether it has a line outside the system's headers and Rust's standard library.
    pub(crate) fn is_application(&self) -> bool {
        let path = self.path();
        let is_system = self.drives_scenario()
            || self.of_system()
            || path.starts_with("/usr")
            || path.to_string_lossy().contains("/rustlib/");
        self.line > 0 && (!is_system || Known::Checkout.starts(&path.to_string_lossy()))
    }

    /// Whether it is in Python's headers or standard library, or in code that has no file.
    fn is_pythons(&self) -> bool {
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
    pub(crate) fn bare_function(&self) -> String {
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

    pub(crate) fn is_wrapper(&self) -> bool {
        let name = self.bare_function();
        let last_word = name.rsplit(['_', ':']).next().unwrap_or_default();
        let last_word = &last_word[last_word.rfind(char::is_uppercase).unwrap_or(0)..];
        WRAPPER_WORDS.contains(&last_word.to_lowercase().as_str())
    }
}

/// The frames of the user's code, innermost first. A stack without any gives the frames of dependencies, else all that
/// have a line.
pub fn user_frames(stack: &[Frame]) -> Vec<&Frame> {
    let tiers: [fn(&Frame) -> bool; 3] = [Frame::of_user, Frame::is_application, |frame| frame.line > 0];
    let mut candidates = tiers
        .iter()
        .map(|is_in| stack.iter().filter(|f| is_in(f)).collect::<Vec<_>>());
    candidates.find(|frames| !frames.is_empty()).unwrap_or_default()
}

/// The innermost of [`user_frames`].
pub fn user_frame(stack: &[Frame]) -> Option<&Frame> {
    user_frames(stack).first().copied()
}

impl Frame {
    /// `file:line:column`, or nothing.
    pub fn place(&self) -> String {
        place(&self.file, self.line, self.column)
    }

    /// Whether it is in a header of the system or in Rust's library: not the user's code.
    pub fn of_system(&self) -> bool {
        // A toolchain outside /usr, such as conda's, has these directories below its own, or in its debug information.
        let is_standard = ["/rustlib/src/rust/library/", "/include/c++/", "/libstdc++-v3/"]
            .iter()
            .any(|part| self.file.contains(part));
        Known::System.starts(&self.file) || is_standard || self.is_pythons()
    }
}

/// The innermost frame with a line that is the user's own; of any code if none is.
pub fn own(stack: &[Frame]) -> Option<&Frame> {
    user_frame(stack)
}

/// A path without steps back: `/usr/lib/gcc/../../include` is `/usr/include`.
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

pub(crate) fn is_same_place(a: &Frame, b: &Frame) -> bool {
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
            assert_eq!(frame(function, "", "a.c").bare_function(), bare);
        }
    }
}
