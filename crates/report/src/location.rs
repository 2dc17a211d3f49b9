//! Where a finding is in the user's code, as opposed to a standard library or a dependency.

use crate::finding::{Access, Finding, Frame, Waiting};
use deadheat_model::FindingKind;
use std::path::{Path, PathBuf};

/// Path components under which package managers and build systems keep other people's sources.
pub(crate) const DEPENDENCY_DIRECTORIES: [&str; 12] = [
    "/registry/src/",
    "/git/checkouts/",
    "/include/c++/",
    "/lib/clang/",
    "/_deps/",
    "/subprojects/",
    "/vcpkg_installed/",
    "/.conan/",
    "/.conan2/",
    "/third_party/",
    "/third-party/",
    "/vendor/",
];
/// The crate and the header that execute the scenarios of generated tests.
const SCENARIO_SOURCES: [&str; 3] = ["deadheat-api/src/", "/deadheat_api.hpp", "/deadheat_api/"];
/// Containers often have the user's checkout here.
pub(crate) const CHECKOUTS_IN_USR: [&str; 2] = ["/usr/src/", "/usr/local/src/"];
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
        self.is_application()
            && (self.under_test || !DEPENDENCY_DIRECTORIES.iter().any(|directory| path.contains(directory)))
    }

    /// Whether it is in the crate or header that executes the scenarios of generated tests.
    pub(crate) fn drives_scenario(&self) -> bool {
        let path = self.path();
        SCENARIO_SOURCES
            .iter()
            .any(|part| path.to_string_lossy().contains(part))
    }

    /// Whether it has a line outside the system's headers and Rust's standard library.
    pub(crate) fn is_application(&self) -> bool {
        let path = self.path();
        let is_system = self.drives_scenario()
            || self.of_system()
            || path.starts_with("/usr")
            || path.to_string_lossy().contains("/rustlib/");
        self.line > 0 && (!is_system || CHECKOUTS_IN_USR.iter().any(|checkout| path.starts_with(checkout)))
    }

    /// The file's name without directories.
    pub(crate) fn file_name(&self) -> &str {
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

    fn is_wrapper(&self) -> bool {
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

/// The user's statement that locks or waits, looking through wrappers such as `Mutex::Lock`.
pub(crate) fn synchronising_frame(stack: &[Frame]) -> Option<&Frame> {
    let frames = user_frames(stack);
    frames
        .iter()
        .find(|frame| !frame.is_wrapper())
        .or(frames.first())
        .copied()
}

impl Access {
    /// Whether the access is written in the user's code, and not inside a library function that it calls.
    pub fn is_direct(&self) -> bool {
        match self.stack.first().filter(|top| !top.file.is_empty()) {
            Some(top) => Frame { line: 1, ..top.clone() }.of_user(),
            None => self.statement().of_user(),
        }
    }

    /// The frames of the user's code, innermost first. The compiler's record of a direct access replaces the line table's,
    /// which optimisation blurs.
    pub fn user_frames(&self) -> Vec<Frame> {
        let mut stack = self.stack.clone();
        let statement = self.statement();
        match stack.first_mut() {
            Some(_) if !self.is_direct() || self.line == 0 => {}
            Some(top) if top.file_name() == statement.file_name() => (top.line, top.column) = (self.line, self.column),
            _ => stack.insert(0, statement),
        }
        user_frames(&stack).into_iter().cloned().collect()
    }

    fn statement(&self) -> Frame {
        Frame {
            function: self.function.clone(),
            file: self.file.clone(),
            directory: self.directory.clone(),
            line: self.line,
            column: self.column,
            ..Frame::default()
        }
    }
}

impl Finding {
    /// The first location in the user's code: an access, the place of a misuse or a wait, the gap of an atomicity
    /// violation, or where the program failed. None without debug information, or for a failure without a trace or a stack.
    pub fn location(&self) -> Option<Frame> {
        let mut frames: Vec<Frame> = self
            .accesses
            .iter()
            .flat_map(|a| a.user_frames().into_iter().next())
            .collect();
        let stale = self.weak_memory.iter().flat_map(|weak| weak.operations());
        frames.extend(stale.filter_map(|operation| user_frame(&operation.stack)).cloned());
        frames.extend(self.tasks.iter().filter_map(|task| task.await_point()).cloned());
        let waiting = self.blocked_threads().into_iter().map(|thread| &thread.stack);
        let misused = self.misuse.iter().flat_map(|misuse| [&misuse.stack, &misuse.taken]);
        frames.extend(waiting.chain(misused).filter_map(|s| synchronising_frame(s)).cloned());
        frames.extend(self.atomicity_gap().cloned());
        let freed = self.freed.iter().map(|block| &block.used);
        frames.extend(
            freed
                .chain(&self.ended_at)
                .filter_map(|p| user_frame(&p.stack))
                .cloned(),
        );
        frames.extend(
            self.swapped_stacks()
                .into_iter()
                .filter_map(synchronising_frame)
                .cloned(),
        );
        let events = self.story.iter().flat_map(|story| &story.events);
        frames.extend(
            events
                .filter_map(|event| event.at.clone())
                .filter(|frame| frame.line > 0),
        );
        user_frame(&frames).cloned()
    }

    /// The stacks of the two events whose order decides the outcome: the delayed one, then the one that overtook it.
    pub(crate) fn swapped_stacks(&self) -> Vec<&[Frame]> {
        let Some((story, swap)) = self.story.as_ref().and_then(|s| Some((s, s.swap.as_ref()?))) else {
            return Vec::new();
        };
        let events = [(swap.second, &swap.second_stack), (swap.first, &swap.first_stack)];
        let stacks = events.map(|(number, stack)| match stack.is_empty() {
            // Older reports have one frame of each event.
            true => story
                .events
                .iter()
                .find(|e| e.number == number)
                .map_or(&[][..], |e| e.at.as_slice()),
            false => &stack[..],
        });
        stacks.into()
    }

    /// Where an atomicity violation resumes, in the innermost function that contains both steps that should be one.
    pub(crate) fn atomicity_gap(&self) -> Option<&Frame> {
        let swap = self.story.as_ref()?.swap.as_ref();
        let swap = swap.filter(|_| self.kind == FindingKind::AtomicityViolation)?;
        let resumed = self.swapped_stacks()[0];
        let (before, after) = (user_frames(&swap.previous_stack), user_frames(resumed));
        let mut from_outside = after.iter().rev().zip(before.iter().rev());
        match from_outside.find(|(a, b)| !is_same_place(a, b)) {
            Some((after, before)) if after.function == before.function && !after.is_wrapper() => Some(after),
            _ => synchronising_frame(resumed),
        }
    }

    /// The waiting threads that make a deadlock: those in a cycle, else those that do not merely join another.
    pub(crate) fn blocked_threads(&self) -> Vec<&Waiting> {
        let holder = |waiting: &&Waiting| self.threads.iter().find(|t| Some(t.thread.number) == waiting.holder);
        let is_in_cycle = |start: &&Waiting| {
            let mut chain = std::iter::successors(holder(start), holder).take(self.threads.len());
            chain.any(|waiting| waiting.thread.number == start.thread.number)
        };
        let tiers = [
            self.threads.iter().filter(is_in_cycle).collect::<Vec<_>>(),
            self.threads
                .iter()
                .filter(|t| holder(t).is_none() && !joins_in_library(&t.stack))
                .collect(),
            self.threads.iter().collect(),
        ];
        tiers
            .into_iter()
            .find(|threads| !threads.is_empty())
            .unwrap_or_default()
    }
}

/// Whether the wait is Rust's `thread::scope` or test harness waiting for other threads to end.
fn joins_in_library(stack: &[Frame]) -> bool {
    let mut library = stack.iter().take_while(|frame| !frame.of_user());
    library.any(|frame| frame.file.ends_with("std/src/thread/scoped.rs") || frame.file.contains("library/test/src/"))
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

    #[test]
    fn waiting_for_a_scope_is_a_join_but_waiting_inside_it_is_not() {
        let [park, scope, user] = [
            "library/std/src/thread/mod.rs",
            "library/std/src/thread/scoped.rs",
            "src/lib.rs",
        ]
        .map(|file| frame("f", "", file));
        assert!(joins_in_library(&[park.clone(), scope.clone(), user.clone()]));
        assert!(!joins_in_library(&[park, user, scope]));
    }

    #[test]
    fn a_wait_is_placed_in_the_caller_of_a_lock_wrapper() {
        let stack = ["port::Mutex::Lock()", "MutexLock::MutexLock(Mutex*)", "unblock", "main"];
        let stack = stack.map(|function| frame(function, "", "db.cc"));
        assert_eq!(synchronising_frame(&stack), Some(&stack[2]));
    }
}
