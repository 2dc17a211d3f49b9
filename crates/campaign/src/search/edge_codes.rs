//! Classifies the code at a synchronisation edge (two operations of different threads whose order may matter) as the program's or a
//! runtime's, and hashes the functions on its stack.

use super::roles;
use crate::findings::describe::Names;
use crate::program::context::Context;
use crate::program::footprint::FootprintCalculator;
use crate::program::hash::Fnv;
use crate::program::site_index::SiteIndex;
use deadheat_confirm::{Records, Run};
use deadheat_model::Known;
use deadheat_planner::{EdgeCodeKind, EdgeStartCodeInfo};
use deadheat_report::finding::Frame;
use deadheat_wire::record::Step;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// A cache of the descriptions of the code at synchronisation edges (pairs of operations whose order may matter), keyed by loaded files and
/// location. The tests of a suite share it.
#[derive(Debug, Default)]
pub struct SyncEdgeSourceCodeCache<'a> {
    known: Mutex<HashMap<(u64, u64), EdgeStartCodeInfo>>,
    /// The source of function hashes. Without it, an `EdgeStartCodeInfo` has no hash of the functions on its stack.
    footprints: Option<&'a FootprintCalculator>,
}

impl<'a> SyncEdgeSourceCodeCache<'a> {
    /// Creates a cache whose entries include function hashes, so that changes to the code of a synchronisation operation can be detected.
    pub fn with_function_hashes(footprints: &'a FootprintCalculator) -> SyncEdgeSourceCodeCache<'a> {
        SyncEdgeSourceCodeCache {
            known: Mutex::default(),
            footprints: Some(footprints),
        }
    }

    /// The hash of the functions on a stack of this process.
    fn hash_functions_on_stack(&self, records: &Records, process: usize, stack: &[u64]) -> u64 {
        let mut hash = Fnv::default();
        for (path, bias) in records.loaded(process) {
            let file = self.footprints.and_then(|all| all.function_hashes(path.as_ref()));
            for function in stack
                .iter()
                .filter_map(|pc| file.as_ref()?.hash_at_return_address(pc.wrapping_sub(bias)))
            {
                hash.bytes(&function.to_le_bytes());
            }
        }
        hash.number()
    }

    /// Describes the code at each location that has a synchronisation edge in this run, that is, an operation whose order with another
    /// thread's may matter.
    pub fn describe_edge_locations(&self, records: &Records, sites: &SiteIndex) -> Vec<(u64, EdgeStartCodeInfo)> {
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
                let new = || {
                    let frames = names.of(&context).stack(stack, false);
                    EdgeStartCodeInfo {
                        functions: self.hash_functions_on_stack(records, of.process, stack),
                        origin: classify_stack_origin(&frames),
                        is_release: roles::is_refcount_decrement(&frames),
                        is_try_lock: roles::is_try_lock(&frames),
                    }
                };
                codes.push((*location, *known.entry((files, *location)).or_insert_with(new)));
            }
        }
        codes
    }
}

/// Classifies a stack (innermost frame first) as the program's code, a runtime's or harness's, or a neutral reference count operation.
fn classify_stack_origin(frames: &[Frame]) -> EdgeCodeKind {
    match () {
        () if roles::is_order_neutral_refcount_op(frames) => EdgeCodeKind::Neutral,
        () if is_startup_or_teardown(frames) => EdgeCodeKind::Runtime,
        () if frames
            .iter()
            .any(|frame| frame.of_user() && !is_test_framework_frame(frame)) =>
        {
            EdgeCodeKind::Program
        }
        () if frames.iter().any(is_async_runtime_frame) => EdgeCodeKind::Runtime,
        () => EdgeCodeKind::Program,
    }
}

/// Whether a step is internal work of a test harness or a standard library, and so cannot explain a failure.
pub fn is_harness_internal_step(sites: &SiteIndex, run: &Run, process: usize, step: &Step) -> bool {
    let context = Context::of(&run.records, process);
    let frames = Names::new(sites).of(&context).stack(&step.stack, step.access.is_some());
    let innermost = frames
        .iter()
        .find(|frame| !Known::AtomicWrapper.has_pattern_in(&frame.file));
    let is_private =
        innermost.is_some_and(|frame| Known::RustPrivate.has_pattern_in(&frame.file) || is_test_framework_frame(frame));
    // A generated test starts and joins its threads there, and ends the process.
    let is_in_std = frames.first().is_some_and(is_system_or_framework_frame);
    let mut callers = frames
        .iter()
        .filter(|frame| !(is_system_or_framework_frame(frame) || is_in_std && frame.file.is_empty()));
    let is_driver = callers.next().is_some_and(|frame| {
        frame.is_generated_test_driver()
            && ["execution.", "request."]
                .iter()
                .any(|stem| frame.file_name().starts_with(stem))
    });
    is_private
        || is_driver
        || is_startup_or_teardown(&frames)
        || !frames.is_empty() && frames.iter().all(is_system_or_framework_frame)
}

/// Whether the operation only serves to run the code under test: a harness, a thread or an async runtime starts or ends.
fn is_startup_or_teardown(frames: &[Frame]) -> bool {
    let is_in = |frame: &Frame, known: Known| known.has_pattern_in(&frame.path().to_string_lossy());
    let mut below_other_code = frames.iter().take_while(|frame| is_system_or_framework_frame(frame));
    let below_user = frames.iter().take_while(|frame| !frame.of_user());
    let entry = below_user.filter(|frame| !is_system_or_framework_frame(frame)).last();
    below_other_code.any(|frame| is_in(frame, Known::RustScaffolding))
        || frames.iter().any(Frame::of_user)
            && entry.is_some_and(|frame| is_async_runtime_frame(frame) && is_in(frame, Known::AsyncLifeCycle))
}

fn is_test_framework_frame(frame: &Frame) -> bool {
    Known::TestFramework.has_pattern_in(&frame.file)
}

fn is_system_or_framework_frame(frame: &Frame) -> bool {
    frame.of_system() && !frame.of_user() || is_test_framework_frame(frame)
}

fn is_async_runtime_frame(frame: &Frame) -> bool {
    let path = frame.path();
    let is_crate = |directory: &str| {
        let version = |name| directory.strip_prefix(name)?.strip_prefix('-');
        Known::AsyncRuntime
            .name_patterns()
            .iter()
            .copied()
            .filter_map(version)
            .any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    path.iter().filter_map(|part| part.to_str()).any(is_crate)
        && !Known::AsyncPrimitives.has_pattern_in(&path.to_string_lossy())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(frames: &[(&str, &str)]) -> EdgeCodeKind {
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
        classify_stack_origin(&frames.iter().map(frame).collect::<Vec<_>>())
    }

    const LOCK: (&str, &str) = ("std::mutex::lock", "/usr/include/c++/12/mutex");

    #[test]
    fn what_only_starts_and_ends_a_test_is_sampled_like_a_runtime() {
        let rust = |file: &str| format!("/rustc/0123/library/{file}");
        let tokio = |file: &str| format!("/h/.cargo/registry/src/index/tokio-1.40.0/src/{file}");
        let origin = |files: &[&str]| of(&Vec::from_iter(files.iter().map(|file| ("f", *file))));
        let (send, harness, own) = (rust("std/src/sync/mpsc.rs"), rust("test/src/lib.rs"), "/p/src/lib.rs");
        assert_eq!(origin(&[&send, &harness, own]), EdgeCodeKind::Runtime);
        assert_eq!(origin(&[&send, own, &harness]), EdgeCodeKind::Program);
        let pool = tokio("runtime/blocking/pool.rs");
        assert_eq!(
            origin(&[&pool, &tokio("runtime/builder.rs"), own]),
            EdgeCodeKind::Runtime
        );
        assert_eq!(origin(&[&pool, &tokio("task/blocking.rs"), own]), EdgeCodeKind::Program);
    }

    #[test]
    fn only_the_scheduler_of_an_async_runtime_counts_as_runtime() {
        let origin = |file: &str| of(&[("f", &format!("/h/.cargo/registry/src/index/{file}"))]);
        assert_eq!(origin("tokio-1.40.0/src/runtime/park.rs"), EdgeCodeKind::Runtime);
        assert_eq!(origin("tokio-1.40.0/src/sync/mutex.rs"), EdgeCodeKind::Program);
        assert_eq!(origin("tokio-util-0.7.1/src/lib.rs"), EdgeCodeKind::Program);
        assert_eq!(of(&[LOCK]), EdgeCodeKind::Program);
    }
}
