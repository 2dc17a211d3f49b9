//! Classifies the code at a synchronisation edge (the program's or a runtime's), and hashes the functions on its stack.

use super::roles;
use crate::findings::describe::Names;
use crate::program::context::Context;
use crate::program::footprint::Footprints;
use crate::program::hash::Fnv;
use crate::program::site_index::SiteIndex;
use deadheat_confirm::{Records, Run};
use deadheat_model::Known;
use deadheat_planner::{EdgeCode, Origin};
use deadheat_report::finding::Frame;
use deadheat_wire::record::Step;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// A cache of the code descriptions of synchronisation edges, keyed by loaded files and location. The tests of a suite share it.
#[derive(Debug, Default)]
pub struct EdgeCodes<'a> {
    known: Mutex<HashMap<(u64, u64), EdgeCode>>,
    /// The source of function hashes. Without it, an `EdgeCode` has no hash of the functions on its stack.
    footprints: Option<&'a Footprints>,
}

impl<'a> EdgeCodes<'a> {
    /// Creates a cache whose entries include function hashes, so that changes to the code at an edge can be detected.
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

    /// Describes the code at each location that has a synchronisation edge in this run.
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
                let new = || {
                    let frames = names.of(&context).stack(stack, false);
                    EdgeCode {
                        functions: self.functions(records, of.process, stack),
                        origin: origin(&frames),
                        is_release: roles::is_release(&frames),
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
fn origin(frames: &[Frame]) -> Origin {
    match () {
        () if roles::is_neutral(frames) => Origin::Neutral,
        () if is_scaffolding(frames) => Origin::Runtime,
        () if frames.iter().any(|frame| frame.of_user() && !is_framework(frame)) => Origin::Program,
        () if frames.iter().any(is_runtime) => Origin::Runtime,
        () => Origin::Program,
    }
}

/// Whether a step is internal work of a test harness or a standard library, and so cannot explain a failure.
pub fn is_harness(sites: &SiteIndex, run: &Run, process: usize, step: &Step) -> bool {
    let context = Context::of(&run.records, process);
    let frames = Names::new(sites).of(&context).stack(&step.stack, step.access.is_some());
    let innermost = frames.iter().find(|frame| !Known::AtomicWrapper.is_in(&frame.file));
    let is_private = innermost.is_some_and(|frame| Known::RustPrivate.is_in(&frame.file) || is_framework(frame));
    // A generated test starts and joins its threads there, and ends the process.
    let is_in_std = frames.first().is_some_and(is_system);
    let mut callers = frames
        .iter()
        .filter(|frame| !(is_system(frame) || is_in_std && frame.file.is_empty()));
    let is_driver = callers.next().is_some_and(|frame| {
        frame.drives_scenario()
            && ["execution.", "request."]
                .iter()
                .any(|stem| frame.file_name().starts_with(stem))
    });
    is_private || is_driver || is_scaffolding(&frames) || !frames.is_empty() && frames.iter().all(is_system)
}

/// Whether the operation only serves to run the code under test: a harness, a thread or an async runtime starts or ends.
fn is_scaffolding(frames: &[Frame]) -> bool {
    let is_in = |frame: &Frame, known: Known| known.is_in(&frame.path().to_string_lossy());
    let mut below_other_code = frames.iter().take_while(|frame| is_system(frame));
    let below_user = frames.iter().take_while(|frame| !frame.of_user());
    let entry = below_user.filter(|frame| !is_system(frame)).last();
    below_other_code.any(|frame| is_in(frame, Known::RustScaffolding))
        || frames.iter().any(Frame::of_user)
            && entry.is_some_and(|frame| is_runtime(frame) && is_in(frame, Known::AsyncLifeCycle))
}

fn is_framework(frame: &Frame) -> bool {
    Known::TestFramework.is_in(&frame.file)
}

fn is_system(frame: &Frame) -> bool {
    frame.of_system() && !frame.of_user() || is_framework(frame)
}

fn is_runtime(frame: &Frame) -> bool {
    let path = frame.path();
    let is_crate = |directory: &str| {
        let version = |name| directory.strip_prefix(name)?.strip_prefix('-');
        Known::AsyncRuntime
            .names()
            .iter()
            .copied()
            .filter_map(version)
            .any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    path.iter().filter_map(|part| part.to_str()).any(is_crate) && !Known::AsyncPrimitives.is_in(&path.to_string_lossy())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(frames: &[(&str, &str)]) -> Origin {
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
        origin(&frames.iter().map(frame).collect::<Vec<_>>())
    }

    const LOCK: (&str, &str) = ("std::mutex::lock", "/usr/include/c++/12/mutex");

    #[test]
    fn what_only_starts_and_ends_a_test_is_sampled_like_a_runtime() {
        let rust = |file: &str| format!("/rustc/0123/library/{file}");
        let tokio = |file: &str| format!("/h/.cargo/registry/src/index/tokio-1.40.0/src/{file}");
        let origin = |files: &[&str]| of(&Vec::from_iter(files.iter().map(|file| ("f", *file))));
        let (send, harness, own) = (rust("std/src/sync/mpsc.rs"), rust("test/src/lib.rs"), "/p/src/lib.rs");
        assert_eq!(origin(&[&send, &harness, own]), Origin::Runtime);
        assert_eq!(origin(&[&send, own, &harness]), Origin::Program);
        let pool = tokio("runtime/blocking/pool.rs");
        assert_eq!(origin(&[&pool, &tokio("runtime/builder.rs"), own]), Origin::Runtime);
        assert_eq!(origin(&[&pool, &tokio("task/blocking.rs"), own]), Origin::Program);
    }

    #[test]
    fn only_the_scheduler_of_an_async_runtime_counts_as_runtime() {
        let origin = |file: &str| of(&[("f", &format!("/h/.cargo/registry/src/index/{file}"))]);
        assert_eq!(origin("tokio-1.40.0/src/runtime/park.rs"), Origin::Runtime);
        assert_eq!(origin("tokio-1.40.0/src/sync/mutex.rs"), Origin::Program);
        assert_eq!(origin("tokio-util-0.7.1/src/lib.rs"), Origin::Program);
        assert_eq!(of(&[LOCK]), Origin::Program);
    }
}
