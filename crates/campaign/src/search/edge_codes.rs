//! Names edges by their source code, so that tests and executables can share them.

use crate::findings::describe::Names;
use crate::program::context::Context;
use crate::program::footprint::Footprints;
use crate::program::hash::Fnv;
use crate::program::site_index::SiteIndex;
use deadheat_confirm::Records;
use deadheat_planner::{EdgeCode, Origin};
use deadheat_report::finding::Frame;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// The directories of async runtimes in cargo's registry, without their versions.
const RUNTIMES: [&str; 7] = [
    "tokio",
    "mio",
    "async-std",
    "async-executor",
    "async-io",
    "async-task",
    "polling",
];
/// The part of a runtime that is a library of locks and channels.
const RUNTIME_LIBRARY: &str = "/src/sync/";
/// The files of a runtime through which it is started and stopped.
const RUNTIME_LIFE_CYCLE: [&str; 2] = ["/src/runtime/builder.rs", "/src/runtime/blocking/pool.rs"];
/// Rust's test harness, and the files of its standard library that start and end threads.
const RUST_SCAFFOLDING: [&str; 6] = [
    "library/test/src/",
    "/unix/stack_overflow",
    "/src/thread/lifecycle.rs",
    "/src/thread/spawnhook.rs",
    "/src/thread/current.rs",
    "/thread_local/key/racy.rs",
];
/// The frames outside system code that are near an operation: enough for a lock's wrapper, its guard and their user.
const NEAR_FRAMES: usize = 3;
/// Parts of the names that test frameworks give to test functions.
const TEST_FUNCTIONS: [&str; 6] = [
    "TestBody",
    "CATCH2_INTERNAL_TEST",
    "C_A_T_C_H_T_E_S_T",
    "DOCTEST_ANON",
    "::tests::",
    "::test::",
];
/// Parts of the paths of test frameworks' own files.
const FRAMEWORK_FILES: [&str; 6] = [
    "/gtest/",
    "/gmock/",
    "/googletest/src/",
    "catch_amalgamated",
    "/catch.hpp",
    "/doctest.h",
];

/// The codes that are known, by the files that a process has loaded and by location. The tests of a suite share it.
#[derive(Debug, Default)]
pub struct EdgeCodes<'a> {
    known: Mutex<HashMap<(u64, u64), EdgeCode>>,
    /// Without them, the codes have no hash of their functions.
    footprints: Option<&'a Footprints>,
}

impl<'a> EdgeCodes<'a> {
    /// Codes that tell when a function has changed.
    pub fn with_functions(footprints: &'a Footprints) -> EdgeCodes<'a> {
        EdgeCodes {
            known: Mutex::default(),
            footprints: Some(footprints),
        }
    }

    /// The hash of the functions on a stack of this process.
    fn functions(&self, records: &Records, process: usize, stack: &[u64]) -> u64 {
        let mut hash = Fnv::default();
        for (path, bias) in records.loaded(process) {
            let file = self.footprints.and_then(|all| all.function_hashes(path.as_ref()));
            for function in stack.iter().filter_map(|pc| file.as_ref()?.at(pc.wrapping_sub(bias))) {
                hash.bytes(&function.to_le_bytes());
            }
        }
        hash.number()
    }

    /// The code of each location that has an edge in this run.
    pub fn of(&self, records: &Records, sites: &SiteIndex) -> Vec<(u64, EdgeCode)> {
        // Holding the lock keeps two threads from reading the same debug information.
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut names, mut codes) = (Names::new(sites), Vec::new());
        for of in &records.edge_stacks {
            let mut files = Fnv::default();
            for (path, bias) in records.loaded(of.process) {
                files.text(path).bytes(&bias.to_le_bytes());
            }
            let (files, context) = (
                files.number(),
                std::cell::LazyCell::new(|| Context::of(records, of.process)),
            );
            for (location, stack) in &of.record {
                let new = || EdgeCode {
                    functions: self.functions(records, of.process, stack),
                    ..code(&names.of(&context).stack(stack, false), *location)
                };
                codes.push((*location, *known.entry((files, *location)).or_insert_with(new)));
            }
        }
        codes
    }
}

/// The code of a stack, innermost frame first.
fn code(frames: &[Frame], location: u64) -> EdgeCode {
    let hash = |frames: &[Frame], has_names: bool| {
        let mut hash = Fnv::default();
        for frame in frames {
            hash.text(if has_names || frame.line == 0 {
                &frame.function
            } else {
                ""
            })
            .text(&frame.file)
            .bytes(&frame.line.to_le_bytes())
            .bytes(&frame.column.to_le_bytes());
        }
        // Without line numbers, only the address tells two operations of a function apart.
        if frames.iter().all(|frame| frame.line == 0) {
            hash.bytes(&location.to_le_bytes());
        }
        hash.number()
    };
    let origin = match () {
        () if is_scaffolding(frames) => Origin::Runtime,
        () if frames.iter().any(|frame| frame.of_user() && !is_framework(frame)) => Origin::User,
        () if frames.iter().any(is_runtime) => Origin::Runtime,
        () if frames.iter().all(|frame| frame.line > 0 && is_system(frame)) => Origin::System,
        () => Origin::Library,
    };
    // A test that synchronises by itself is the code under test.
    let inner = frames.iter().position(is_test).map_or(frames.len(), |test| {
        test + usize::from(frames[..test].iter().all(is_system))
    });
    let mut own_frames = (0..inner).filter(|index| !is_system(&frames[*index]));
    let near = own_frames.nth(NEAR_FRAMES).unwrap_or(inner);
    EdgeCode {
        stack: hash(frames, true),
        near: hash(&frames[..near], false),
        // The instances of a template have different names.
        inner: hash(&frames[..inner], false),
        functions: 0,
        origin,
    }
}

/// Whether the operation only serves to run the code under test: a harness, a thread or an async runtime starts or ends.
fn is_scaffolding(frames: &[Frame]) -> bool {
    let is_in = |frame: &Frame, parts: &[&str]| parts.iter().any(|part| frame.path().to_string_lossy().contains(part));
    let mut below_other_code = frames.iter().take_while(|frame| is_system(frame));
    let below_user = frames.iter().take_while(|frame| !frame.of_user());
    let entry = below_user.filter(|frame| !is_system(frame)).last();
    below_other_code.any(|frame| is_in(frame, &RUST_SCAFFOLDING))
        || frames.iter().any(Frame::of_user)
            && entry.is_some_and(|frame| is_runtime(frame) && is_in(frame, &RUNTIME_LIFE_CYCLE))
}

fn is_framework(frame: &Frame) -> bool {
    FRAMEWORK_FILES.iter().any(|part| frame.file.contains(part))
}

fn is_system(frame: &Frame) -> bool {
    frame.of_system() && !frame.of_user() || is_framework(frame) || frame.file.contains("/include/c++/")
}

fn is_runtime(frame: &Frame) -> bool {
    let path = frame.path();
    let is_crate = |directory: &str| {
        let version = |name| directory.strip_prefix(name)?.strip_prefix('-');
        RUNTIMES
            .into_iter()
            .filter_map(version)
            .any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    path.iter().filter_map(|part| part.to_str()).any(is_crate) && !path.to_string_lossy().contains(RUNTIME_LIBRARY)
}

/// Whether the frame is in a test, by the name of its function, its file or that file's directory.
fn is_test(frame: &Frame) -> bool {
    let path = frame.path();
    let names = path.iter().rev().take(2).filter_map(|part| part.to_str());
    let mut words = names.flat_map(|name| name.split(|c: char| !c.is_ascii_alphabetic()));
    let is_test_file =
        words.any(|word| ["test", "tests", "testing", "unittest"].contains(&&*word.to_ascii_lowercase()));
    let function = without_template_arguments(&frame.function);
    !is_system(frame) && (is_test_file || TEST_FUNCTIONS.iter().any(|part| function.contains(part)))
}

/// A library's template can have a test's lambda among its arguments.
fn without_template_arguments(name: &str) -> String {
    let mut depth = 0_usize;
    let is_outside = |c: &char| {
        depth = match c {
            '<' => depth + 1,
            '>' => depth.saturating_sub(1),
            _ => depth,
        };
        depth == 0
    };
    name.chars().filter(is_outside).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(frames: &[(&str, &str)]) -> EdgeCode {
        let frame = |(function, file): &(&str, &str)| Frame {
            function: (*function).into(),
            file: (*file).into(),
            line: 1,
            column: 1,
            inlined: false,
            under_test: false,
            module: String::new(),
            directory: String::new(),
        };
        code(&frames.iter().map(frame).collect::<Vec<_>>(), 1)
    }

    const LOCK: (&str, &str) = ("std::mutex::lock", "/usr/include/c++/12/mutex");

    #[test]
    fn two_tests_share_the_inner_code_of_a_library_but_not_their_own_locks() {
        let tests = [("A::TestBody", "/p/queue.cc"), ("b", "/p/test/queue.cc")];
        let through_library = tests.map(|test| of(&[LOCK, ("push", "/p/src/queue.h"), test]));
        assert_eq!(through_library[0].inner, through_library[1].inner);
        assert_ne!(through_library[0].stack, through_library[1].stack);
        assert_ne!(of(&[LOCK, tests[0]]).inner, of(&[LOCK, tests[1]]).inner);
    }

    #[test]
    fn two_paths_to_a_function_are_near_but_two_users_of_a_lock_wrapper_are_not() {
        let through = |user: &str, entry: &str| {
            let wrapper = [LOCK, ("lock", "/p/mutex.h"), ("Guard", "/p/guard.h")];
            of(&[&wrapper[..], &[("f", user), ("g", entry), ("A::TestBody", "/p/all.cc")]].concat())
        };
        let first = through("/p/pool.c", "/p/a.c");
        let [other_path, other_user] = [through("/p/pool.c", "/p/b.c"), through("/p/queue.c", "/p/a.c")];
        assert!(first.near == other_path.near && first.inner != other_path.inner);
        assert_ne!(first.near, other_user.near);
    }

    #[test]
    fn the_instances_of_a_template_share_their_inner_code() {
        let through = |test: &str, caller: &str| {
            let (run, schedule) = (format!("run<{test}::$_0>"), format!("schedule<{test}::$_0>"));
            of(&[LOCK, (&run, "/p/pool.h"), (&schedule, caller), (test, "/p/all.cc")]).inner
        };
        assert_eq!(through("A::TestBody", "/p/a.h"), through("B::TestBody", "/p/a.h"));
        assert_ne!(through("A::TestBody", "/p/a.h"), through("A::TestBody", "/p/b.h"));
    }

    #[test]
    fn what_only_starts_and_ends_a_test_is_sampled_like_a_runtime() {
        let rust = |file: &str| format!("/rustc/0123/library/{file}");
        let tokio = |file: &str| format!("/h/.cargo/registry/src/index/tokio-1.40.0/src/{file}");
        let origin = |files: &[&str]| of(&Vec::from_iter(files.iter().map(|file| ("f", *file)))).origin;
        let (send, harness, own) = (rust("std/src/sync/mpsc.rs"), rust("test/src/lib.rs"), "/p/src/lib.rs");
        assert_eq!(origin(&[&send, &harness, own]), Origin::Runtime);
        assert_eq!(origin(&[&send, own, &harness]), Origin::User);
        let pool = tokio("runtime/blocking/pool.rs");
        assert_eq!(origin(&[&pool, &tokio("runtime/builder.rs"), own]), Origin::Runtime);
        assert_eq!(origin(&[&pool, &tokio("task/blocking.rs"), own]), Origin::User);
    }

    #[test]
    fn only_the_scheduler_of_an_async_runtime_counts_as_runtime() {
        let origin = |file: &str| of(&[("f", &format!("/h/.cargo/registry/src/index/{file}"))]).origin;
        assert_eq!(origin("tokio-1.40.0/src/runtime/park.rs"), Origin::Runtime);
        assert_eq!(origin("tokio-1.40.0/src/sync/mutex.rs"), Origin::Library);
        assert_eq!(origin("tokio-util-0.7.1/src/lib.rs"), Origin::Library);
        assert_eq!(of(&[LOCK]).origin, Origin::System);
    }
}
