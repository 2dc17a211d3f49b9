//! Call chains that a thread can really take, with as few locks as possible.
//!
//! The search runs over the calls that the top-down pass has seen, without those through unresolved pointers, on failure
//! paths and into boot code. It is Dijkstra's algorithm, and the cost of a call is the number of locks held around it.

use super::calls::Calls;
use super::phases::Phases;
use super::usage::Usage;
use crate::contexts::top_down::TopDown;
use crate::domain::access_path::Site;
use crate::options::Observed;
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
enum Resolution {
    /// The callee is the only target, the caller names it, or a run has called it from this call site.
    Exact,
    /// The callee is one of the functions that the program stores in the struct field that the call goes through.
    Field,
    /// The callee is one of the callbacks of an event loop.
    Event,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Edge {
    pub site: Site,
    pub callee: FunctionId,
    resolution: Resolution,
}

/// The resolved calls of one thread root that are not on failure paths.
#[derive(Default)]
pub(super) struct Edges {
    starts: BTreeSet<FunctionId>,
    from: BTreeMap<FunctionId, Vec<Edge>>,
    callers: FxHashMap<FunctionId, Vec<FunctionId>>,
}

impl Edges {
    fn of_all(usage: &Usage<'_>, found: &TopDown, observed: &Observed) -> Vec<Edges> {
        let mut all: Vec<Edges> = found.roots.iter().map(|_| Edges::default()).collect();
        for context in found.contexts.iter().filter(|context| context.caller.is_none()) {
            if !usage.is_boot_code(context.function) {
                all[context.root].starts.insert(context.function);
            }
        }
        for (&(root, site, callee), &is_certain) in &found.calls {
            let caller = FunctionId::new(site.function);
            let resolution = if observed.calls.contains(&(site, callee)) {
                Resolution::Exact
            } else if usage.calls.model(site).is_some_and(|model| model.runs_registered) {
                Resolution::Event
            } else if is_certain && !usage.calls.is_misplaced(site, callee)
                || usage.calls.in_field(site) == [callee]
                || usage.calls.chooses(site, callee)
            {
                Resolution::Exact
            } else if usage.calls.in_field(site).binary_search(&callee).is_ok() {
                Resolution::Field
            } else {
                continue;
            };
            if !usage.is_failing(site, all[root].starts.contains(&caller)) && !usage.is_boot_code(callee) {
                let edge = Edge {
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

    pub fn from(&self, function: FunctionId) -> &[Edge] {
        self.from.get(&function).map_or(&[], Vec::as_slice)
    }

    pub fn callers(&self, function: FunctionId) -> impl Iterator<Item = FunctionId> + '_ {
        self.callers.get(&function).into_iter().flatten().copied()
    }

    /// The thread root's start functions, and all callees of its calls.
    pub fn functions(&self) -> impl Iterator<Item = FunctionId> + '_ {
        self.starts.iter().chain(self.callers.keys()).copied()
    }

    /// The functions that are reachable through these calls from the thread root's start functions.
    pub fn reached(&self) -> FxHashSet<FunctionId> {
        let (mut reached, mut due) = (FxHashSet::default(), Vec::from_iter(self.starts.iter().copied()));
        while let Some(function) = due.pop() {
            if reached.insert(function) {
                due.extend(self.from(function).iter().map(|edge| edge.callee));
            }
        }
        reached
    }
}

/// The restrictions on the call chains that a search may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Policy {
    pub root: usize,
    /// If set, the access must happen while the threads started by this creation call are running.
    pub beside: Option<Site>,
    /// Whether the chain may include a call through a struct field that has several possible targets.
    pub dispatch: bool,
    /// Whether the chain may pass functions that set up or tear down objects.
    pub lifecycle: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct State {
    function: FunctionId,
    is_beside: bool,
    repeats: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Node {
    locks: u8,
    length: u32,
    from: Option<(State, Site)>,
    callback: Option<FunctionId>,
}

struct Search {
    phases: Option<Rc<Phases>>,
    nodes: FxHashMap<State, Node>,
}

/// The call chain to an access that holds the fewest locks.
#[derive(Clone)]
pub(super) struct Chain {
    search: Rc<Search>,
    state: State,
    /// The number of locks that may be held at the access.
    pub locks: u8,
    /// The number of calls in the chain.
    pub length: u32,
    /// The access is made again and again, in a loop that waits for work, input or time.
    pub repeats: bool,
    /// The event loop's callback that the chain goes through.
    pub callback: Option<FunctionId>,
}

impl Chain {
    pub fn route(&self) -> Route {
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

pub(super) struct Routes<'a> {
    pub usage: Usage<'a>,
    pub edges: Vec<Edges>,
    found: &'a TopDown,
    phases: RefCell<FxHashMap<(usize, Site), Rc<Phases>>>,
    searches: RefCell<FxHashMap<Policy, Rc<Search>>>,
}

impl<'a> Routes<'a> {
    pub fn new(calls: Calls<'a>, found: &'a TopDown, observed: &Observed) -> Routes<'a> {
        let usage = Usage::new(calls);
        Routes {
            edges: Edges::of_all(&usage, found, observed),
            usage,
            found,
            phases: RefCell::default(),
            searches: RefCell::default(),
        }
    }

    /// The call chain to an instruction that holds the fewest locks. Ties go to a chain that is executed repeatedly.
    pub fn to(&self, site: Site, policy: Policy) -> Option<Chain> {
        let function = FunctionId::new(site.function);
        let is_start = self.edges[policy.root].starts.contains(&function);
        if self.usage.is_failing(site, is_start) || !policy.lifecycle && self.is_lifecycle(site, policy.root) {
            return None;
        }
        let known = self.searches.borrow().get(&policy).cloned();
        let search = known.unwrap_or_else(|| {
            let search = Rc::new(self.search(policy));
            self.searches.borrow_mut().insert(policy, Rc::clone(&search));
            search
        });
        let states = [(true, true), (false, true), (true, false), (false, false)];
        let states = states.map(|(is_beside, repeats)| State {
            function,
            is_beside,
            repeats,
        });
        let nodes = states.into_iter().filter(|state| search.is_beside(site, *state));
        let nodes = nodes.filter_map(|state| Some((state, *search.nodes.get(&state)?)));
        let (state, node) = nodes.min_by_key(|(_, node)| node.locks)?;
        Some(Chain {
            search,
            state,
            locks: node.locks.saturating_add(self.usage.locks(site)),
            length: node.length,
            repeats: state.repeats || self.usage.is_in_service_loop(site),
            callback: node.callback,
        })
    }

    fn is_lifecycle(&self, site: Site, root: usize) -> bool {
        let root = &self.found.roots[root];
        let is_thread = root.kind == RootKind::Thread && self.usage.calls.subject.has_start;
        let is_start = is_thread && root.key.function.number() == site.function;
        self.usage.is_lifecycle(site, is_start)
    }

    /// Finds where the thread of `root` runs concurrently with the threads started at `creation`. The result is cached.
    pub fn phases(&self, root: usize, creation: Site) -> Rc<Phases> {
        let compute = || Rc::new(Phases::of(&self.usage.calls, &self.edges[root], creation));
        Rc::clone(self.phases.borrow_mut().entry((root, creation)).or_insert_with(compute))
    }

    fn search(&self, policy: Policy) -> Search {
        let (usage, edges) = (&self.usage, &self.edges[policy.root]);
        let phases = policy.beside.map(|creation| self.phases(policy.root, creation));
        let mut search = Search {
            phases,
            nodes: FxHashMap::default(),
        };
        let start = |function: &FunctionId| {
            let state = State {
                function: *function,
                is_beside: policy.beside.is_none(),
                repeats: self.found.roots[policy.root].key.start == Start::AnyTime,
            };
            let node = Node {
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
            for edge in edges.from(state.function) {
                let is_event = edge.resolution == Resolution::Event;
                let is_excluded = edge.resolution == Resolution::Field && !policy.dispatch
                    || !policy.lifecycle && self.is_lifecycle(edge.site, policy.root);
                let next = State {
                    function: edge.callee,
                    is_beside: search.is_beside(edge.site, state),
                    repeats: state.repeats || is_event || usage.is_in_service_loop(edge.site),
                };
                let reached = Node {
                    locks: node.locks.saturating_add(usage.locks(edge.site)),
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

impl Search {
    fn is_beside(&self, site: Site, state: State) -> bool {
        let phases = self.phases.as_ref();
        phases.is_none_or(|phases| phases.at(site).runs(state.is_beside))
    }
}
