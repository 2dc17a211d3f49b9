//! Call chains that a thread can really take, with as few locks as possible.
//!
//! The search runs over the calls that the top-down pass has seen, without those through unresolved pointers, on failure paths and into
//! boot code. It is Dijkstra's algorithm, and the cost of a call is the number of locks held around it.
//!
//! Chains are searched again here, for each thread root (kind of thread) and function, because a calling context of the top-down pass
//! remembers only its first caller, which is often an unresolved call.

use super::calls::CallSyncEffects;
use super::phases::ChildThreadPhases;
use super::usage::InstructionFacts;
use crate::contexts::top_down::TopDown;
use crate::domain::access_path::Site;
use crate::options::DynamicObservations;
use crate::program::models::RootKind;
use crate::threads::thread_root::Start;
use crate::warnings::evidence::Route;
use deadheat_ir::FunctionId;
use rustc_hash::{FxHashMap, FxHashSet};
use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::rc::Rc;

/// How the target of a call is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CalleeResolution {
    /// The callee is the only target, the caller names it, or a run has called it from this call site.
    Exact,
    /// The callee is one of the functions that the program stores in the struct field that the call goes through.
    Field,
    /// The callee is one of the callbacks of an event loop.
    Event,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct CallEdge {
    pub site: Site,
    pub callee: FunctionId,
    resolution: CalleeResolution,
}

/// The call graph of one thread root (a kind of thread). It has only the calls whose targets are known and that are not on a path to a
/// crash or an error exit.
#[derive(Default)]
pub(super) struct ThreadCallGraph {
    starts: BTreeSet<FunctionId>,
    from: BTreeMap<FunctionId, Vec<CallEdge>>,
    callers: FxHashMap<FunctionId, Vec<FunctionId>>,
}

impl ThreadCallGraph {
    fn build_for_all_roots(
        usage: &InstructionFacts<'_>,
        found: &TopDown,
        observed: &DynamicObservations,
    ) -> Vec<ThreadCallGraph> {
        let mut all: Vec<ThreadCallGraph> = found.roots.iter().map(|_| ThreadCallGraph::default()).collect();
        for context in found.contexts.iter().filter(|context| context.caller.is_none()) {
            if !usage.is_kernel_init_or_exit_code(context.function) {
                all[context.root].starts.insert(context.function);
            }
        }
        for (&(root, site, callee), &is_certain) in &found.calls {
            let caller = FunctionId::new(site.function);
            let resolution = if observed.calls.contains(&(site, callee)) {
                CalleeResolution::Exact
            } else if usage
                .calls
                .library_model_at(site)
                .is_some_and(|model| model.runs_registered)
            {
                CalleeResolution::Event
            } else if is_certain && !usage.calls.is_target_only_in_other_fields(site, callee)
                || usage.calls.targets_stored_in_field(site) == [callee]
                || usage.calls.is_chosen_by_caller(site, callee)
            {
                CalleeResolution::Exact
            } else if usage.calls.targets_stored_in_field(site).binary_search(&callee).is_ok() {
                CalleeResolution::Field
            } else {
                continue;
            };
            if !usage.is_on_failure_path(site, all[root].starts.contains(&caller))
                && !usage.is_kernel_init_or_exit_code(callee)
            {
                let edge = CallEdge {
                    site,
                    callee,
                    resolution,
                };
                all[root].from.entry(caller).or_default().push(edge);
                all[root].callers.entry(callee).or_default().push(caller);
            }
        }
        for edges in all.iter_mut().flat_map(|edges| edges.from.values_mut()) {
            edges.sort_unstable_by_key(|edge| (edge.site, edge.callee));
        }
        all
    }

    pub fn calls_from(&self, function: FunctionId) -> &[CallEdge] {
        self.from.get(&function).map_or(&[], Vec::as_slice)
    }

    pub fn callers_of(&self, function: FunctionId) -> impl Iterator<Item = FunctionId> + '_ {
        self.callers.get(&function).into_iter().flatten().copied()
    }

    /// The functions of this thread's call graph: its start functions, and the callees of all its calls.
    pub fn all_functions(&self) -> impl Iterator<Item = FunctionId> + '_ {
        self.starts.iter().chain(self.callers.keys()).copied()
    }

    /// The functions that are reachable through these calls from the thread root's start functions.
    pub fn reachable_functions(&self) -> FxHashSet<FunctionId> {
        let (mut reached, mut due) = (FxHashSet::default(), Vec::from_iter(self.starts.iter().copied()));
        while let Some(function) = due.pop() {
            if reached.insert(function) {
                due.extend(self.calls_from(function).iter().map(|edge| edge.callee));
            }
        }
        reached
    }
}

/// The restrictions on the call chains that a search may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct CallChainPolicy {
    pub root: usize,
    /// If set, the access must happen while the threads started by this creation call are running.
    pub beside: Option<Site>,
    /// Whether the chain may include a call through a struct field that has several possible targets.
    pub dispatch: bool,
    /// Whether the chain may pass functions that set up or tear down objects.
    pub lifecycle: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct ChainSearchState {
    function: FunctionId,
    is_beside: bool,
    repeats: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ChainSearchNode {
    locks: u8,
    length: u32,
    from: Option<(ChainSearchState, Site)>,
    callback: Option<FunctionId>,
}

struct CallChainSearch {
    phases: Option<Rc<ChildThreadPhases>>,
    nodes: FxHashMap<ChainSearchState, ChainSearchNode>,
}

/// The call chain to an access that holds the fewest locks.
#[derive(Clone)]
pub(super) struct CallChain {
    search: Rc<CallChainSearch>,
    state: ChainSearchState,
    /// The number of locks that may be held at the access.
    pub locks: u8,
    /// The number of calls in the chain.
    pub length: u32,
    /// The access is made again and again, in a loop that waits for work, input or time.
    pub repeats: bool,
    /// The event loop's callback that the chain goes through.
    pub callback: Option<FunctionId>,
}

impl CallChain {
    pub fn start_function_and_call_sites(&self) -> Route {
        let (mut state, mut calls) = (self.state, Vec::new());
        while let Some((caller, site)) = self.search.nodes[&state].from {
            calls.push(site);
            state = caller;
        }
        Route {
            start: state.function,
            calls,
        }
    }
}

pub(super) struct CallChainFinder<'a> {
    pub usage: InstructionFacts<'a>,
    pub edges: Vec<ThreadCallGraph>,
    found: &'a TopDown,
    phases: RefCell<FxHashMap<(usize, Site), Rc<ChildThreadPhases>>>,
    searches: RefCell<FxHashMap<CallChainPolicy, Rc<CallChainSearch>>>,
}

impl<'a> CallChainFinder<'a> {
    pub fn new(calls: CallSyncEffects<'a>, found: &'a TopDown, observed: &DynamicObservations) -> CallChainFinder<'a> {
        let usage = InstructionFacts::new(calls);
        CallChainFinder {
            edges: ThreadCallGraph::build_for_all_roots(&usage, found, observed),
            usage,
            found,
            phases: RefCell::default(),
            searches: RefCell::default(),
        }
    }

    /// The call chain to an instruction that holds the fewest locks. Ties go to a chain that is executed repeatedly.
    pub fn best_chain_to(&self, site: Site, policy: CallChainPolicy) -> Option<CallChain> {
        let function = FunctionId::new(site.function);
        let is_start = self.edges[policy.root].starts.contains(&function);
        if self.usage.is_on_failure_path(site, is_start)
            || !policy.lifecycle && self.is_setup_or_teardown(site, policy.root)
        {
            return None;
        }
        let known = self.searches.borrow().get(&policy).cloned();
        let search = known.unwrap_or_else(|| {
            let search = Rc::new(self.search_call_chains(policy));
            self.searches.borrow_mut().insert(policy, Rc::clone(&search));
            search
        });
        let states = [(true, true), (false, true), (true, false), (false, false)];
        let states = states.map(|(is_beside, repeats)| ChainSearchState {
            function,
            is_beside,
            repeats,
        });
        let nodes = states
            .into_iter()
            .filter(|state| search.is_child_running_at(site, *state));
        let nodes = nodes.filter_map(|state| Some((state, *search.nodes.get(&state)?)));
        let (state, node) = nodes.min_by_key(|(_, node)| node.locks)?;
        Some(CallChain {
            search,
            state,
            locks: node.locks.saturating_add(self.usage.max_locks_held_at(site)),
            length: node.length,
            repeats: state.repeats || self.usage.is_in_blocking_loop(site),
            callback: node.callback,
        })
    }

    fn is_setup_or_teardown(&self, site: Site, root: usize) -> bool {
        let root = &self.found.roots[root];
        let is_thread = root.kind == RootKind::Thread && self.usage.calls.subject.has_start;
        let is_start = is_thread && root.key.function.number() == site.function;
        self.usage.is_setup_or_teardown(site, is_start)
    }

    /// Finds where the thread of `root` runs concurrently with the threads started at `creation`. The result is cached.
    pub fn child_thread_phases(&self, root: usize, creation: Site) -> Rc<ChildThreadPhases> {
        let compute = || {
            Rc::new(ChildThreadPhases::compute(
                &self.usage.calls,
                &self.edges[root],
                creation,
            ))
        };
        Rc::clone(self.phases.borrow_mut().entry((root, creation)).or_insert_with(compute))
    }

    fn search_call_chains(&self, policy: CallChainPolicy) -> CallChainSearch {
        let (usage, edges) = (&self.usage, &self.edges[policy.root]);
        let phases = policy
            .beside
            .map(|creation| self.child_thread_phases(policy.root, creation));
        let mut search = CallChainSearch {
            phases,
            nodes: FxHashMap::default(),
        };
        let start = |function: &FunctionId| {
            let state = ChainSearchState {
                function: *function,
                is_beside: policy.beside.is_none(),
                repeats: self.found.roots[policy.root].key.start == Start::AnyTime,
            };
            let node = ChainSearchNode {
                locks: 0,
                length: 0,
                from: None,
                callback: None,
            };
            Reverse((node, state))
        };
        let mut due: BinaryHeap<_> = edges.starts.iter().map(start).collect();
        while let Some(Reverse((node, state))) = due.pop() {
            if search.nodes.contains_key(&state) {
                continue;
            }
            search.nodes.insert(state, node);
            for edge in edges.calls_from(state.function) {
                let is_event = edge.resolution == CalleeResolution::Event;
                let is_excluded = edge.resolution == CalleeResolution::Field && !policy.dispatch
                    || !policy.lifecycle && self.is_setup_or_teardown(edge.site, policy.root);
                let next = ChainSearchState {
                    function: edge.callee,
                    is_beside: search.is_child_running_at(edge.site, state),
                    repeats: state.repeats || is_event || usage.is_in_blocking_loop(edge.site),
                };
                let reached = ChainSearchNode {
                    locks: node.locks.saturating_add(usage.max_locks_held_at(edge.site)),
                    length: node.length + 1,
                    from: Some((state, edge.site)),
                    callback: if is_event { Some(edge.callee) } else { node.callback },
                };
                if !is_excluded && !search.nodes.contains_key(&next) {
                    due.push(Reverse((reached, next)));
                }
            }
        }
        search
    }
}

impl CallChainSearch {
    fn is_child_running_at(&self, site: Site, state: ChainSearchState) -> bool {
        let phases = self.phases.as_ref();
        phases.is_none_or(|phases| phases.phase_at(site).is_thread_running(state.is_beside))
    }
}
