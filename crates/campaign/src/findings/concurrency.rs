//! Measures the concurrency coverage of one run: which source lines and functions ran concurrently, and which locks were contended.

use crate::findings::describe::Names;
use crate::program::context::Context;
use crate::program::site_index::SiteIndex;
use crate::program::user_lines;
use deadheat_confirm::Stage;
use deadheat_report::call::{Call, Effect, is_statement};
use deadheat_report::concurrency::functions::{Function, FunctionCoverage, FunctionIndexSet};
use deadheat_report::concurrency::{ConcurrencyCoverage, Files};
use deadheat_report::finding::Frame;
use deadheat_report::words;
use deadheat_wire::details::{SampledAccessesFromStack, Sharing};
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::{Mode, Plan, Policy};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Name suffixes of functions that construct or destroy an object, which no other thread may use at that time.
const CTOR_DTOR_NAME_SUFFIXES: [&str; 12] = [
    "new", "init", "create", "default", "build", "builder", "destroy", "free", "drop", "fini", "deinit", "cleanup",
];

/// Runs the program once and measures which lines and functions ran concurrently. `sites`, the index of instrumented statements, is read
/// again if the run loaded different modules.
pub fn measure_concurrency_coverage(
    stage: &Stage,
    sites: &Arc<SiteIndex>,
    ending: Ending,
    has_harness_thread: bool,
) -> ConcurrencyCoverage {
    let mut plan = Plan::new(Mode::Schedule, Policy::Fifo).with_ending(ending);
    plan.extension.second.records_contention = true;
    let records = stage.executor().repeat(&plan).map(|run| run.records);
    let Some(records) = records.ok().filter(|records| !records.sharing.is_empty()) else {
        return ConcurrencyCoverage::unmeasured();
    };
    let sites = match sites.is_of(&records.modules) {
        true => sites.clone(),
        false => SiteIndex::read(&records.modules).into(),
    };
    let mut coverage = ConcurrencyCoverage {
        measured: 1,
        programs: vec![sites.user_lines()],
        ..ConcurrencyCoverage::default()
    };
    let mut names = Names::new(&sites);
    for calls in &records.contention {
        let context = Context::of(&records, calls.process);
        let mut described = names.of(&context);
        for call in &calls.record {
            // The locks and atomics inside other calls, such as `thread::spawn`, are not the user's to test.
            let is_users = |call: &Call| call.callee.is_none() || call.effect == Some(Effect::Locks);
            if let Some(own) = Call::of(&described.stack(&call.stack, call.is_atomic), true).filter(is_users) {
                let line = user_lines::line_coverage_entry(&mut coverage.reached, &own.at);
                line.contended = line.contended.max(Some(call.is_contended.into()));
            }
        }
    }
    for sharing in &records.sharing {
        let context = Context::of(&records, sharing.process);
        let mut described = names.of(&context);
        let mut known: HashMap<(u64, bool), Vec<Frame>> = HashMap::new();
        let mut user_frames = |one: &SampledAccessesFromStack| {
            let mut stack = Vec::new();
            for (depth, address) in one.stack.iter().enumerate() {
                let at_site = one.at_site && depth == 0;
                let frames = known.entry((*address, at_site)).or_insert_with(|| {
                    let frames = described.stack(&[*address], at_site);
                    frames.into_iter().filter(is_statement).collect()
                });
                stack.extend_from_slice(frames);
            }
            stack
        };
        let stacks: Vec<Vec<Frame>> = sharing.record.uses.iter().map(&mut user_frames).collect();
        // The main thread of such a harness only waits for the test.
        let counted = !u64::from(has_harness_thread);
        mark_concurrent_lines(&mut coverage.reached, &sharing.record, &stacks, counted);
        coverage
            .functions
            .merge(function_concurrency_coverage(&sharing.record, &stacks));
        coverage.dropped += sharing.record.dropped;
    }
    coverage
}

/// Marks the lines that ran concurrently with a thread in the bit set `counted`. The caller of a lock wrapper is marked too.
fn mark_concurrent_lines(files: &mut Files, sharing: &Sharing, stacks: &[Vec<Frame>], counted: u64) {
    for (one, stack) in sharing.uses.iter().zip(stacks) {
        if one.threads.iter().any(|(_, others)| others & counted != 0) {
            let caller = Call::of(stack, true).map(|call| call.at);
            for frame in stack.first().into_iter().chain(&caller) {
                user_lines::line_coverage_entry(files, frame).concurrent = 1;
            }
        }
    }
}

/// Computes which functions of one process share state and which ran concurrently. `stacks` has the user's frames of each sampled use.
fn function_concurrency_coverage(sharing: &Sharing, stacks: &[Vec<Frame>]) -> FunctionCoverage {
    let mut result = FunctionCoverage::default();
    let mut numbers: HashMap<(String, String), u32> = HashMap::new();
    let mut number_of = |frame: &Frame| {
        let (file, function) = (user_lines::normalised_source_path(frame), words::short(&frame.function));
        let next = result.all.len() as u32;
        let (number, line) = (
            *numbers.entry((file.clone(), function.clone())).or_insert(next),
            frame.line,
        );
        match result.all.get_mut(number as usize) {
            Some(known) => known.line = known.line.min(line),
            None => result.all.push(Function { file, line, function }),
        }
        number
    };
    let mut roles: HashMap<&str, bool> = HashMap::new();
    // The function of each use, and its caller.
    let mut users: Vec<Option<(u32, Option<u32>)>> = Vec::new();
    for stack in stacks {
        let own = Call::of(stack, true).and_then(|call| stack.iter().position(|frame| *frame == call.at));
        let frames = &stack[own.unwrap_or(stack.len())..];
        let product = &frames[..frames.iter().position(is_test_frame).unwrap_or(frames.len())];
        // A caller further out may be the constructor of another object, which uses this one.
        let mut near = product.iter().take(2);
        let is_lifetime = near.any(|frame| {
            *roles
                .entry(&frame.function)
                .or_insert_with(|| is_constructor_or_destructor(frame))
        });
        let own = product.first().filter(|_| !is_lifetime).map(&mut number_of);
        users.push(own.map(|own| (own, product.get(1).map(&mut number_of))));
    }
    let described = || {
        sharing
            .uses
            .iter()
            .zip(&users)
            .filter_map(|(one, user)| Some((one, (*user)?)))
    };
    let synchronising: FunctionIndexSet = described()
        .filter(|(one, _)| one.synchronises)
        .map(|(_, (own, _))| own)
        .collect();
    for state in &sharing.states {
        let (mut writers, mut all, mut is_shared) =
            (FunctionIndexSet::new(), FunctionIndexSet::new(), state.has_two_threads);
        for number in state.uses.iter().map(|number| *number as usize) {
            if let (Some(one), Some(Some((own, caller)))) = (sharing.uses.get(number), users.get(number)) {
                all.insert(*own);
                writers.extend(one.writes.then_some(*own));
                // Memory that only one thread has used is meant to be shared if code with locks or atomics uses it.
                is_shared |=
                    synchronising.contains(own) || caller.is_some_and(|caller| synchronising.contains(&caller));
            }
        }
        result
            .states
            .extend((is_shared && !writers.is_empty()).then_some((writers, all)));
    }
    let mut beside: BTreeMap<(u8, u8), FunctionIndexSet> = BTreeMap::new();
    for (one, (own, _)) in described() {
        for (thread, others) in &one.threads {
            for other in (0..64).filter(|other| others & 1 << other != 0) {
                beside.entry((*thread, other)).or_default().insert(own);
            }
        }
    }
    for ((thread, other), group) in beside.iter().filter(|((thread, other), _)| thread < other) {
        let theirs = beside.get(&(*other, *thread));
        result
            .beside
            .extend(theirs.map(|theirs| (group.clone(), theirs.clone())));
    }
    result
}

/// Whether a frame belongs to a test, by the names of its function, its file and the file's directory.
fn is_test_frame(frame: &Frame) -> bool {
    let names_test = |name: &str| {
        let mut words = name.split(|c: char| !c.is_ascii_alphabetic());
        words.any(|word| {
            ["test", "tests", "unittest", "gtest", "doctest"].contains(&word)
                || word.starts_with("Test")
                || word.ends_with("Test")
                || word.ends_with("Tests")
        })
    };
    let path = frame.path();
    let directory = path.parent().and_then(|parent| parent.file_name()?.to_str());
    let function = &frame.function;
    function == "main"
        || function.ends_with("::main")
        || function.starts_with("test_")
        || function.contains("tests::")
        || function.contains("::test::")
        || names_test(frame.file_name())
        || directory.is_some_and(|directory| ["test", "tests", "unittest"].contains(&directory))
}

/// Whether a function is a constructor or a destructor, by its name.
fn is_constructor_or_destructor(frame: &Frame) -> bool {
    let name = words::short(&frame.function);
    let mut parts = name
        .rsplit("::")
        .map(|part| part.split(['<', '(']).next().unwrap_or_default());
    let (own, class) = (parts.next().unwrap_or_default(), parts.next());
    let word = own.rsplit('_').next().unwrap_or_default();
    let word = &word[word.rfind(char::is_uppercase).unwrap_or(0)..];
    Some(own) == class
        || own.starts_with('~')
        || own.starts_with("with_")
        || CTOR_DTOR_NAME_SUFFIXES.contains(&&*word.to_lowercase())
}
