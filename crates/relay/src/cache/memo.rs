//! What executions gave in an earlier run.
//!
//! An execution relative to its entry follows from the function's instructions, from what points-to says of its calls, and
//! from the summaries that it asks for. Its result is kept beside the digests of all three, and taken over where they are the
//! same: whoever would ask for other summaries had to meet another answer before. So a run with a memo is a run without
//! one, step by step, and what it finds is the same to the byte.
//!
//! Only for programs in which functions are executed relative to their entries alone, and not where it follows from points-to
//! alone which thread is waited for.
//! What a run has not used is not kept on, so that the memo is as large as one program's results.

mod content;
mod identity;
mod instruction_names;
mod sharing;

use crate::cache::kept_summary::{KeptSummary, Parts};
use crate::domain::digest::digest;
use crate::exec::execution::{Entry, Execution, Summaries};
use crate::exec::relative_view::RelativeView;
use crate::exec::summary::Summary;
use crate::program::subject::Subject;
use deadheat_ir::{FunctionId, Operation};
use identity::Identities;
use instruction_names::Instructions;
use rayon::prelude::*;
use rustc_hash::FxHashMap;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// Raised whenever the same functions give something else.
const VERSION: u32 = 6;

/// What a result was made from beside its function, and the result.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Result {
    /// Names of functions that were asked for their summaries, and the digests of these.
    asked: Vec<(u64, u128)>,
    /// The digest of what callers learn of the result.
    told: u128,
    written: Written,
}

/// A result as it is kept.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum Written {
    /// From here to there in what is kept.
    Before(Range<usize>),
    /// Made in this run.
    #[serde(skip)]
    Now(Arc<[u8]>),
}

/// Results by the digests of their functions; a function has several where recursion went round several times.
type Results = FxHashMap<u128, Vec<Result>>;

/// What is kept from one run to the next; results themselves follow it.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Kept {
    base: u128,
    symbols: Vec<u64>,
    functions: Vec<u64>,
    /// How their instructions are named.
    instructions: Vec<Instructions>,
    /// In order.
    results: Vec<(u128, Vec<Result>)>,
}

/// Results of an earlier run, and those of this one.
#[derive(Debug)]
pub(crate) struct Memo {
    base: u128,
    identities: Arc<Identities>,
    /// The digest of each function and what points-to says of its calls.
    functions: Vec<u128>,
    /// What was kept, where results begin in it, and which these are.
    kept: Arc<Vec<u8>>,
    results: usize,
    before: Results,
    after: Mutex<Results>,
    /// Executions whose results were there.
    pub(crate) found: AtomicUsize,
    /// Others.
    pub(crate) made: AtomicUsize,
    /// A result was taken over of which the rest could not be read.
    is_spoilt: Arc<AtomicBool>,
}

/// A result of an earlier run, as it was written.
#[derive(Debug)]
pub(crate) struct Unread {
    identities: Arc<Identities>,
    kept: Arc<Vec<u8>>,
    at: Range<usize>,
    is_spoilt: Arc<AtomicBool>,
}

impl Unread {
    /// The result, or its beginning; none if that names what is not here.
    pub(crate) fn read<T: DeserializeOwned>(&self) -> Option<T> {
        self.identities.read(self.kept.get(self.at.clone())?)
    }

    /// All of a result that has been taken over. If that cannot be read, the memo [is spoilt](Memo::is_spoilt).
    pub(crate) fn read_rest<T: DeserializeOwned>(&self) -> Option<T> {
        let whole = self.read();
        self.is_spoilt.fetch_or(whole.is_none(), Ordering::Relaxed);
        whole
    }
}

/// What executions are for.
#[derive(Clone, Copy, Hash)]
enum Kind {
    Summary,
    View,
}

/// Notes who is asked for his summary.
struct Asked<'a> {
    summaries: &'a dyn Summaries,
    functions: RefCell<BTreeSet<FunctionId>>,
}

impl Summaries for Asked<'_> {
    fn summary(&self, function: FunctionId) -> Option<&Summary> {
        self.functions.borrow_mut().insert(function);
        self.summaries.summary(function)
    }

    fn outline(&self, function: FunctionId) -> Option<&Summary> {
        self.functions.borrow_mut().insert(function);
        self.summaries.outline(function)
    }

    fn any_of(&self, functions: &[FunctionId]) -> Arc<Summary> {
        self.functions.borrow_mut().extend(functions);
        self.summaries.any_of(functions)
    }

    fn digest(&self, function: FunctionId) -> u128 {
        self.summaries.digest(function)
    }
}

impl Memo {
    /// With what an earlier run kept, if that is of use. `tool`: what tells the analysis itself from others.
    pub(crate) fn new(subject: &Subject<'_>, tool: u128, kept: Vec<u8>) -> Memo {
        let mut identities = Identities::of(subject);
        let registered: Vec<u64> = subject
            .registered
            .iter()
            .map(|f| identities.function(f.number()))
            .collect();
        let base = digest(&(VERSION, tool, Execution::bounds(subject), subject.follows(), registered));
        let places = places(subject, &identities);
        let numbers: Vec<u32> = (0..subject.module.functions.len() as u32).collect();
        let function = |n: &u32| function(subject, &identities, &places, FunctionId::new(*n));
        let functions = numbers.par_iter().map(function).collect();
        let known = postcard::take_from_bytes::<Kept>(&kept).ok();
        let known = known.filter(|(k, _)| k.base == base && identities.agree(&k.symbols, &k.functions));
        let results = known.as_ref().map_or(0, |(_, rest)| kept.len() - rest.len());
        let known = known.map(|(k, _)| k).unwrap_or_default();
        identities.name_instructions(subject, &known.functions, &known.instructions);
        let before = known.results;
        let before = before.into_iter().collect();
        Memo {
            base,
            identities: Arc::new(identities),
            functions,
            kept: Arc::new(kept),
            results,
            before,
            after: Mutex::default(),
            found: AtomicUsize::new(0),
            made: AtomicUsize::new(0),
            is_spoilt: Arc::default(),
        }
    }

    /// Whether something was executed without a summary that it needed: nothing that was found with this memo holds then.
    pub(crate) fn is_spoilt(&self) -> bool {
        self.is_spoilt.load(Ordering::Relaxed)
    }

    /// What the next run should be given.
    pub(crate) fn kept(self) -> Option<Vec<u8>> {
        let before = self.kept.get(self.results..)?;
        let results = self.after.into_inner().unwrap_or_else(PoisonError::into_inner);
        let mut results: Vec<(u128, Vec<Result>)> = results.into_iter().collect();
        results.sort_unstable_by_key(|(key, _)| *key);
        let mut end = 0;
        let mut written = Vec::new();
        for (_, of_function) in &mut results {
            of_function.sort_by(|a, b| a.asked.cmp(&b.asked));
            for result in of_function {
                let from = end;
                end += match &result.written {
                    Written::Before(at) => at.len(),
                    Written::Now(bytes) => bytes.len(),
                };
                written.push(std::mem::replace(&mut result.written, Written::Before(from..end)));
            }
        }
        let kept = Kept {
            base: self.base,
            symbols: self.identities.symbols.clone(),
            functions: self.identities.functions.clone(),
            instructions: self.identities.instructions(),
            results,
        };
        let mut all = postcard::to_vec(&kept).ok()?;
        all.reserve_exact(end);
        for written in &written {
            all.extend_from_slice(match written {
                Written::Before(at) => before.get(at.clone())?,
                Written::Now(bytes) => bytes,
            });
        }
        Some(all)
    }

    /// A function's summary.
    pub(crate) fn summary(
        &self,
        subject: &Subject<'_>,
        summaries: &dyn Summaries,
        function: FunctionId,
    ) -> KeptSummary {
        let key = self.key(function, Kind::Summary);
        let outline = |unread: Unread, told| {
            self.identities.knows(self.kept.get(unread.at.clone())?).then_some(())?;
            Some(KeptSummary::taken_over(unread.read()?, told, unread))
        };
        self.known(key, summaries, outline).unwrap_or_else(|| {
            let entry = Entry::relative();
            let execute =
                |asked: &dyn Summaries| Parts::of(Summary::of(Execution::run(subject, asked, function, &entry)));
            let is_portable = |parts: &Parts| parts.outline.summary.is_portable();
            let told = |written: &[u8], parts: &Parts| self.told(written, parts);
            let (parts, told) = self.make(key, summaries, &execute, is_portable, told);
            KeptSummary::made(parts, told)
        })
    }

    /// The digest of what callers learn of a summary that is written so.
    fn told(&self, written: &[u8], parts: &Parts) -> u128 {
        if !parts.outline.summary.has_figures() {
            return digest(&written);
        }
        let told = Parts::of(Summary {
            cases: parts.cases.clone(),
            ..parts.outline.summary.as_told()
        });
        self.identities.write(&told).map_or(0, |told| digest(&told))
    }

    /// What a function shows.
    pub(crate) fn view(&self, subject: &Subject<'_>, summaries: &dyn Summaries, function: FunctionId) -> RelativeView {
        let key = self.key(function, Kind::View);
        let execute = |summaries: &dyn Summaries| RelativeView::of(subject, summaries, function);
        let known = self.known(key, summaries, |unread, _| unread.read().map(RelativeView::numbered));
        known.unwrap_or_else(|| {
            self.make(key, summaries, &execute, RelativeView::is_portable, |_, _| 0)
                .0
        })
    }

    fn key(&self, function: FunctionId, kind: Kind) -> u128 {
        digest(&(self.functions[function.index()], kind))
    }

    /// What an earlier run made of the same. `read` is given that, and the digest of what callers learn of it.
    fn known<T>(&self, key: u128, summaries: &dyn Summaries, read: impl Fn(Unread, u128) -> Option<T>) -> Option<T> {
        let same = |(name, then): &(u64, u128)| self.digest(summaries, *name) == Some(*then);
        let known = self
            .before
            .get(&key)?
            .iter()
            .find(|result| result.asked.iter().all(same))?;
        let Written::Before(at) = &known.written else {
            return None;
        };
        let unread = Unread {
            identities: Arc::clone(&self.identities),
            kept: Arc::clone(&self.kept),
            at: self.results + at.start..self.results + at.end,
            is_spoilt: Arc::clone(&self.is_spoilt),
        };
        let result = read(unread, known.told)?;
        self.found.fetch_add(1, Ordering::Relaxed);
        self.keep(key, known.clone());
        Some(result)
    }

    /// Executes, and keeps the result.
    fn make<T: Serialize>(
        &self,
        key: u128,
        summaries: &dyn Summaries,
        execute: &dyn Fn(&dyn Summaries) -> T,
        is_portable: impl Fn(&T) -> bool,
        told: impl Fn(&[u8], &T) -> u128,
    ) -> (T, u128) {
        self.made.fetch_add(1, Ordering::Relaxed);
        let asked = Asked {
            summaries,
            functions: RefCell::default(),
        };
        let result = execute(&asked);
        let Some(written) = self.identities.write(&result) else {
            return (result, 0);
        };
        let written: Arc<[u8]> = written.into();
        let told = told(&written, &result);
        if is_portable(&result) {
            let functions = asked.functions.into_inner().into_iter();
            let asked = functions.map(|f| (self.identities.function(f.number()), summaries.digest(f)));
            let asked = asked.collect();
            let written = Written::Now(written);
            self.keep(key, Result { asked, told, written });
        }
        (result, told)
    }

    /// The digest of the summary of a function by name; none if there is no such function.
    fn digest(&self, summaries: &dyn Summaries, name: u64) -> Option<u128> {
        let number = self.identities.function_of(name)?;
        Some(summaries.digest(FunctionId::new(number)))
    }

    fn keep(&self, key: u128, result: Result) {
        let mut after = self.after.lock().unwrap_or_else(PoisonError::into_inner);
        let known = after.entry(key).or_default();
        if known.iter().all(|k| k.asked != result.asked) {
            known.push(result);
        }
    }
}

/// Variables in each class of points-to, by name.
fn places(subject: &Subject<'_>, identities: &Identities) -> FxHashMap<u32, u64> {
    let mut places: FxHashMap<u32, u64> = FxHashMap::default();
    for (id, _) in subject.module.symbols() {
        if let Some(cell) = subject.aliasing.object(id) {
            let all = places.entry(cell.class).or_default();
            *all = all.wrapping_add(identities.symbol(id.number()));
        }
    }
    places
}

/// The digest of a function and of what points-to says of its calls.
fn function(
    subject: &Subject<'_>,
    identities: &Identities,
    places: &FxHashMap<u32, u64>,
    function: FunctionId,
) -> u128 {
    let body = &subject.module[function];
    let mut calls: Vec<u64> = Vec::new();
    for (at, instruction) in body.instructions.iter().enumerate() {
        let Operation::Call { arguments, .. } = &instruction.operation else {
            continue;
        };
        let targets = subject.aliasing.targets(function, at);
        calls.extend(targets.iter().map(|f| identities.function(f.number())));
        for argument in arguments {
            let class = subject.aliasing.pointee(function, *argument).map(|cell| cell.class);
            let place = |class: u32| (subject.accessed.contains(&class), places.get(&class));
            calls.push(digest(&class.map(place)) as u64);
        }
        calls.push(at as u64);
        calls.push(subject.handle_read(function, at).is_some().into());
    }
    let content: Vec<u128> = body.instructions.iter().map(|i| identities.content(i)).collect();
    let blocks: Vec<_> = body
        .blocks
        .iter()
        .map(|b| (b.start, b.end, identities.content(&b.terminator)))
        .collect();
    let name = identities.function(function.number());
    let own = subject.start_only.executes(function);
    digest(&(name, own, body.parameters, content, blocks, calls))
}
