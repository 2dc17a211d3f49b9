//! Summaries of all functions, callees before callers: the strongly connected components of the call graph in the order
//! in which they depend on each other, those that do not depend on each other in parallel.
//!
//! The functions of a component are gone through, callees first as far as there is such an order, until their summaries no
//! longer change, at most [`ROUNDS`] times ([`LARGE_ROUNDS`] in a component of more than [`LARGE`] functions); a function
//! only where something that it calls has changed. What had not settled by then is counted. Results do not depend on the
//! number of threads.

use crate::cache::kept_summary::{KeptSummary, Parts};
use crate::cache::memo::Memo;
use crate::exec::execution::{Entry, Execution, Summaries};
use crate::exec::summary::Summary;
use crate::program::call_graph::{call_graph, heights, levels};
use crate::program::subject::Subject;
use deadheat_ir::FunctionId;
use rayon::prelude::*;
use rustc_hash::FxHashMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Times that a component is gone through at most.
const ROUNDS: usize = 4;
/// Functions of a component from which on it is gone through less often.
const LARGE: usize = 64;
/// Times that a large component is gone through at most.
const LARGE_ROUNDS: usize = 2;

/// The summaries of a program.
#[derive(Debug, Default)]
pub struct BottomUp {
    summaries: Vec<Option<KeptSummary>>,
    /// Functions in recursion whose summaries had not settled.
    pub unsettled: usize,
    /// What calls do that may call many functions; of functions whose summaries are final.
    any_of: Mutex<FxHashMap<Vec<FunctionId>, Arc<Summary>>>,
}

/// A function's number, or its place in its component, and its summary.
type Numbered = (usize, KeptSummary);

impl Summaries for BottomUp {
    fn summary(&self, function: FunctionId) -> Option<&Summary> {
        self.kept(function).map(KeptSummary::whole)
    }

    fn outline(&self, function: FunctionId) -> Option<&Summary> {
        self.kept(function).map(|kept| &kept.outline.summary)
    }

    fn digest(&self, function: FunctionId) -> u128 {
        self.kept(function).map_or(0, |kept| kept.digest)
    }

    fn any_of(&self, functions: &[FunctionId]) -> Arc<Summary> {
        let all = || self.any_of.lock().unwrap_or_else(PoisonError::into_inner);
        let known = all().get(functions).map(Arc::clone);
        known.unwrap_or_else(|| {
            let any = Arc::new(Summary::any_of(functions.iter().filter_map(|f| self.summary(*f))));
            all().insert(functions.to_vec(), Arc::clone(&any));
            any
        })
    }
}

impl BottomUp {
    fn kept(&self, function: FunctionId) -> Option<&KeptSummary> {
        self.summaries.get(function.index())?.as_ref()
    }

    /// How many functions have an effect on locks.
    pub(crate) fn changing_locks(&self) -> usize {
        let all = self.summaries.iter().flatten();
        all.filter(|kept| kept.outline.changes_locks).count()
    }

    /// Summarises all functions.
    pub fn run(subject: &Subject<'_>) -> BottomUp {
        BottomUp::run_with(subject, None)
    }

    /// Summarises all functions; results that a memo has are taken over.
    pub(crate) fn run_with(subject: &Subject<'_>, memo: Option<&Memo>) -> BottomUp {
        let graph = call_graph(subject);
        let mut all = BottomUp {
            summaries: graph.iter().map(|_| None).collect(),
            ..BottomUp::default()
        };
        let heights = heights(&graph);
        for level in levels(&graph) {
            let done: Vec<(Vec<Numbered>, usize)> = level
                .into_par_iter()
                .map(|component| all.component(subject, memo, &graph, &heights, component))
                .collect();
            for (summaries, unsettled) in done {
                all.unsettled += unsettled;
                for (function, summary) in summaries {
                    all.summaries[function] = Some(summary);
                }
            }
        }
        all
    }

    /// Summarises the functions of one component; says how many did not settle.
    fn component(
        &self,
        subject: &Subject<'_>,
        memo: Option<&Memo>,
        graph: &[Vec<usize>],
        heights: &[usize],
        mut component: Vec<usize>,
    ) -> (Vec<Numbered>, usize) {
        let entry = Entry::relative();
        component.sort_by_key(|f| (heights[*f], *f));
        let place: FxHashMap<usize, usize> = component.iter().enumerate().map(|(at, f)| (*f, at)).collect();
        let mut callers: Vec<Vec<usize>> = vec![Vec::new(); component.len()];
        for (at, function) in component.iter().enumerate() {
            for callee in graph[*function].iter().filter_map(|g| place.get(g)) {
                callers[*callee].push(at);
            }
        }
        let mut known = Within {
            rest: self,
            place: &place,
            own: component.iter().map(|_| None).collect(),
            versions: vec![0; component.len()],
            any_of: Mutex::default(),
        };
        let mut due = vec![true; component.len()];
        let rounds = if component.len() > LARGE { LARGE_ROUNDS } else { ROUNDS };
        for _ in 0..rounds {
            let mut from = 0;
            while from < component.len() {
                let height = heights[component[from]];
                let alike = component[from..].iter().take_while(|f| heights[**f] == height);
                let to = from + alike.count();
                let now: Vec<usize> = (from..to).filter(|at| std::mem::take(&mut due[*at])).collect();
                let execute = |at: &usize| {
                    let id = FunctionId::new(component[*at] as u32);
                    let summary = match memo {
                        Some(memo) => memo.summary(subject, &known, id),
                        None => {
                            KeptSummary::made(Parts::of(Summary::of(Execution::run(subject, &known, id, &entry))), 0)
                        }
                    };
                    (*at, summary)
                };
                let new: Vec<Numbered> = now.par_iter().map(execute).collect();
                for (at, summary) in new {
                    if known.own[at].as_ref().is_none_or(|before| !before.is(&summary)) {
                        known.own[at] = Some(summary);
                        known.versions[at] += 1;
                        callers[at].iter().for_each(|caller| due[*caller] = true);
                    }
                }
                from = to;
            }
            if !due.contains(&true) {
                break;
            }
        }
        let unsettled = due.iter().filter(|due| **due).count();
        let summaries = component
            .iter()
            .zip(known.own)
            .filter_map(|(f, s)| Some((*f, s?)))
            .collect();
        (summaries, unsettled)
    }
}

/// Summaries of a component in the making, and of all below it.
struct Within<'a> {
    rest: &'a BottomUp,
    place: &'a FxHashMap<usize, usize>,
    own: Vec<Option<KeptSummary>>,
    /// How often each has changed.
    versions: Vec<u32>,
    /// What calls do that may call many functions, and how often those had changed by then.
    any_of: Mutex<Versions>,
}

/// Summaries of sets of functions, with the sum of the functions' versions.
type Versions = FxHashMap<Vec<FunctionId>, (u32, Arc<Summary>)>;

impl Within<'_> {
    fn kept(&self, function: FunctionId) -> Option<&KeptSummary> {
        match self.place.get(&function.index()) {
            Some(at) => self.own[*at].as_ref(),
            None => self.rest.kept(function),
        }
    }
}

impl Summaries for Within<'_> {
    fn summary(&self, function: FunctionId) -> Option<&Summary> {
        self.kept(function).map(KeptSummary::whole)
    }

    fn digest(&self, function: FunctionId) -> u128 {
        self.kept(function).map_or(0, |kept| kept.digest)
    }

    fn any_of(&self, functions: &[FunctionId]) -> Arc<Summary> {
        if functions.iter().all(|f| !self.place.contains_key(&f.index())) {
            return self.rest.any_of(functions);
        }
        let places = functions.iter().filter_map(|f| self.place.get(&f.index()));
        let version = places.map(|at| self.versions[*at]).sum();
        let known = |all: &Versions| {
            let (then, any) = all.get(functions)?;
            (*then == version).then(|| Arc::clone(any))
        };
        let all = || self.any_of.lock().unwrap_or_else(PoisonError::into_inner);
        let known = known(&all());
        known.unwrap_or_else(|| {
            let any = Arc::new(Summary::any_of(functions.iter().filter_map(|f| self.summary(*f))));
            all().insert(functions.to_vec(), (version, Arc::clone(&any)));
            any
        })
    }
}
