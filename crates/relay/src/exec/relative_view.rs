//! What one execution of a function relative to its entry shows, and the same in a context's terms.
//!
//! In a large program a function is executed once, with nothing known of its entry but names ([`RelativeView::of`]): that is
//! RELAY's guarded accesses before they go up. For each context the names are replaced by what they stand for there
//! ([`RelativeView::tell`], RELAY's `rebind`), the locks held there are changed as the function changes them, and what
//! cannot happen there, by what is known of the entry's values, is left out. What is lost against an execution in the
//! context: values that only the context knows decide no branches but those on which they are tested themselves.
//!
//! Cost: linear in what is seen, whatever it took to see it.

mod recorder;

use crate::domain::access_path::{Path, Root, Site};
use crate::domain::relative_lockset::{Mode, RelativeLockset};
use crate::domain::state::Disjunct;
use crate::domain::symbolic_value::SymbolicValue::{self, Named, Top};
use crate::exec::calls::note_thread;
use crate::exec::evaluation::{follow, known};
use crate::exec::execution::{
    AccessEvent, AccessKind, CallEvent, CreationEvent, Entry, Execution, Observer, Summaries,
};
use crate::exec::transfer::place;
use crate::program::induction::counters;
use crate::program::models::Creation;
use crate::program::subject::{Cell, Subject};
use deadheat_ir::{FunctionId, Operation, TagId, Value};
use recorder::{Recorder, is_on_entry};
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

/// All that one execution shows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RelativeView {
    /// The ways on which something happens, as far as that matters to whoever looks on.
    ways: Vec<Disjunct>,
    /// For each way the first one with the same locks.
    #[serde(skip)]
    locksets: Vec<u32>,
    /// What happens, in order, and on which way.
    events: Vec<(Event, u32)>,
    /// Ways were joined early.
    pub(crate) widened: bool,
    /// Blocks that did not come to rest.
    pub(crate) unsettled: usize,
    /// Functions handed to code that is not seen that are left out.
    pub(crate) left_out: usize,
    /// Threads were created or waited for.
    pub(crate) matter: bool,
    /// Creations that it goes by the names of.
    pub(crate) named: Arc<BTreeSet<Site>>,
    /// Where it reads handles of threads that it joins.
    #[serde(skip)]
    pub(crate) places: Arc<BTreeSet<Cell>>,
}

/// What happens, by the number of its instruction.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Event {
    Access {
        at: u32,
        /// Which of the instruction's operands is the address.
        operand: u8,
        address: SymbolicValue,
        size: u64,
        kind: AccessKind,
        atomic: bool,
        volatile: bool,
    },
    Call {
        at: u32,
        callees: Vec<Callee>,
        through: Option<SymbolicValue>,
        actuals: Vec<SymbolicValue>,
        once: Option<Path>,
        certain: bool,
    },
    Creation {
        at: u32,
        functions: Vec<Callee>,
        through: SymbolicValue,
        argument: SymbolicValue,
        /// The name that the execution gave it.
        name: Site,
        model: Creation,
    },
    Acquisition(u32, Path, Mode),
    Release(Option<Path>),
    HandMade(Path),
    Nameless(u32),
    Exit,
}

/// A function by number.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Callee(#[serde(with = "crate::domain::stable_names::function_number")] u32);

impl From<FunctionId> for Callee {
    fn from(function: FunctionId) -> Callee {
        Callee(function.number())
    }
}

impl RelativeView {
    /// Executes a function and looks on.
    pub(crate) fn of(subject: &Subject<'_>, summaries: &dyn Summaries, function: FunctionId) -> RelativeView {
        let entry = Entry::relative();
        let mut execution = Execution::run(subject, summaries, function, &entry);
        let mut recorder = Recorder {
            summaries,
            body: &subject.module[function],
            view: RelativeView::default(),
            numbers: FxHashMap::default(),
            at: (None, 0),
        };
        execution.observe(&mut recorder);
        let view = RelativeView {
            widened: execution.overdone() > 0,
            unsettled: execution.unsettled as usize,
            left_out: execution.left_out.values().sum(),
            matter: execution.threads_matter,
            named: Arc::new(execution.named),
            places: Arc::new(execution.places),
            ..recorder.view
        };
        view.numbered()
    }

    /// Notes which ways have the same locks.
    pub(crate) fn numbered(mut self) -> RelativeView {
        let mut known: FxHashMap<&RelativeLockset, u32> = FxHashMap::default();
        let ways = (0..).zip(&self.ways);
        self.locksets = ways.map(|(n, way)| *known.entry(&way.locks).or_insert(n)).collect();
        self
    }

    /// Whether it holds nothing that another program may not have.
    pub(crate) fn is_portable(&self) -> bool {
        self.places.is_empty()
    }

    /// Tells an observer what happens in a context. Of locks that are not held it is told only where a thread starts with
    /// the function: nobody else asks what has been given back.
    pub(crate) fn tell<'a>(
        &'a self,
        subject: &'a Subject<'a>,
        summaries: &dyn Summaries,
        function: FunctionId,
        entry: &'a Entry,
        is_start: bool,
        observer: &mut dyn Observer,
    ) {
        let terms = Terms::new(subject, summaries, function, entry);
        let mut ways: Vec<Option<Option<Disjunct>>> = vec![None; self.ways.len()];
        let mut locks: Vec<Option<RelativeLockset>> = vec![None; self.ways.len()];
        for (event, number) in &self.events {
            let at = *number as usize;
            let way = ways[at].get_or_insert_with(|| {
                let first = self.locksets.get(at).map_or(at, |n| *n as usize);
                let known = || match is_start {
                    true => terms.locks(&self.ways[first].locks),
                    false => terms.held(&self.ways[first].locks),
                };
                terms.way(&self.ways[at], || locks[first].get_or_insert_with(known).clone())
            });
            if let Some(way) = way {
                terms.tell(event, way, observer);
            }
        }
    }
}

/// A context's terms.
struct Terms<'a> {
    subject: &'a Subject<'a>,
    function: FunctionId,
    entry: &'a Entry,
    /// The entry's way, as far as its names are not the function's own: those stand for something new.
    before: Disjunct,
    /// The creation that goes by a name of the caller's, and that name.
    creation: Option<(Site, Site)>,
    /// What paths of the view stand for, by where they are: ways share most of theirs.
    known: RefCell<FxHashMap<*const Path, SymbolicValue>>,
}

impl<'a> Terms<'a> {
    fn new(subject: &'a Subject<'a>, summaries: &dyn Summaries, function: FunctionId, entry: &'a Entry) -> Terms<'a> {
        let count = subject.module[function].instructions.len() as u32;
        let own = |root: Root| match root {
            Root::Opaque(site) | Root::Fresh(site) | Root::Local(site) => {
                site.function == function.number() && site.instruction < count
            }
            _ => false,
        };
        let mut before = entry.way.clone();
        if before.locks.changes().any(|(lock, _)| lock.mentions(own)) {
            before.locks.forget(|lock| lock.mentions(own));
        }
        let decided = summaries.outline(function).map(|s| &s.decided_by_caller);
        let one = decided.filter(|d| d.len() == 1).and_then(|d| d.first());
        Terms {
            subject,
            function,
            entry,
            before,
            creation: one.copied().zip(entry.creator),
            known: RefCell::default(),
        }
    }

    /// The name of a creation.
    fn name(&self, site: Site) -> Site {
        self.creation
            .filter(|(own, _)| *own == site)
            .map_or(site, |(_, name)| name)
    }

    fn root(&self, root: Root) -> SymbolicValue {
        match root {
            Root::Formal(n) => {
                let given = self.entry.formals.get(usize::from(n)).cloned().flatten();
                given.unwrap_or_else(|| SymbolicValue::of(root))
            }
            Root::Thread(site) => SymbolicValue::of(Root::Thread(self.name(site))),
            root => SymbolicValue::of(root),
        }
    }

    /// Whether a path of the view stands for itself.
    fn is_same(&self, path: &Path) -> bool {
        let same = |root: Root| match root {
            Root::Formal(_) | Root::Thread(_) => false,
            root => !self.before.memory.may_mention(root),
        };
        same(path.root) && path.indices().all(|index| same(index.root))
    }

    /// Looks at what another path of the view stands for.
    fn followed<T>(&self, path: &'a Path, look: impl FnOnce(&SymbolicValue) -> T) -> T {
        let new = || follow(self.subject, self.function, &self.before, path, &|root| self.root(root));
        look(self.known.borrow_mut().entry(path).or_insert_with(new))
    }

    /// What a path of the view stands for.
    fn own(&self, path: &'a Path) -> SymbolicValue {
        match self.is_same(path) {
            true => Named(path.clone()),
            false => self.followed(path, Clone::clone),
        }
    }

    fn value(&self, value: &'a SymbolicValue) -> SymbolicValue {
        match value {
            Named(path) => self.own(path),
            SymbolicValue::May(name, paths) => {
                let all: Option<Vec<Path>> = paths.iter().map(|p| self.own(p).name().cloned()).collect();
                let name = match self.own(name) {
                    Named(name) => name,
                    _ => name.clone(),
                };
                all.map_or(Top, |paths| SymbolicValue::May(name, paths))
            }
            value => value.clone(),
        }
    }

    fn lock(&self, lock: &'a Path) -> Option<Cow<'a, Path>> {
        self.lock_if(lock, |name| name.is_some())
    }

    /// The name of a lock, if it has one that is wanted.
    fn lock_if(&self, lock: &'a Path, is_wanted: impl FnOnce(Option<&Path>) -> bool) -> Option<Cow<'a, Path>> {
        if lock.is_constant() && !lock.loads() || self.is_same(lock) {
            return is_wanted(Some(lock)).then_some(Cow::Borrowed(lock));
        }
        let name = |value: &SymbolicValue| is_wanted(value.name()).then(|| value.name().cloned());
        self.followed(lock, name).flatten().map(Cow::Owned)
    }

    /// The locks of a way as far as they are held: most that a way names have only been given back.
    fn held(&self, way: &'a RelativeLockset) -> RelativeLockset {
        let taken = way.changes().filter(|(_, change)| change.acquired || change.level > 0);
        let taken: Vec<Cow<'a, Path>> = taken.filter_map(|(lock, _)| self.lock(lock)).collect();
        let before = self.before.locks.changes().map(|(lock, _)| lock);
        let may_be_held: SmallVec<&Path, 8> = before.chain(taken.iter().map(AsRef::as_ref)).collect();
        let mut new = self.before.locks.clone();
        if may_be_held.is_empty() {
            return new;
        }
        let is_lost = std::cell::Cell::new(false);
        let is_wanted = |lock: &Path, name: Option<&Path>| {
            if name.is_none() && !is_lost.get() {
                is_lost.set(way.get(lock).is_some_and(|change| change.released));
            }
            name.is_some_and(|name| may_be_held.contains(&name))
        };
        new.update(&way.rebind(|lock| self.lock_if(lock, |name| is_wanted(lock, name))).0);
        if is_lost.get() {
            new.forget(|held| !held.is_constant());
        }
        new
    }

    /// The locks of a way.
    fn locks(&self, way: &'a RelativeLockset) -> RelativeLockset {
        let mut new = self.before.locks.clone();
        let (locks, lost) = way.rebind(|lock| self.lock(lock));
        new.update(&locks);
        if lost > 0 {
            new.forget(|held| !held.is_constant());
        }
        new
    }

    /// A way; none if it cannot be gone here. `locks`: those of it.
    fn way(&self, way: &'a Disjunct, locks: impl FnOnce() -> RelativeLockset) -> Option<Disjunct> {
        let required = way.facts.iter().filter(|(key, _)| is_on_entry(key.root));
        for (key, fact) in required {
            known(&self.before, &self.own(key)).and(*fact)?;
        }
        let mut new = self.before.clone();
        for (path, value) in way.memory.iter() {
            let (to, value) = (self.own(path), self.value(value));
            if let Some(location) = to.name() {
                new.store(location, 8, value);
                for other in to.paths().iter().filter(|p| *p != location) {
                    new.store(other, 8, Top);
                }
            }
        }
        for (key, fact) in way.facts.iter() {
            if let Some((base, 0)) = self.own(key).key().map(|key| key.clone().split()) {
                new = new.learn(&base, *fact)?;
            }
        }
        new.locks = locks();
        for path in way.published.keys() {
            new.publish(&self.own(path));
        }
        if !way.threads.is_empty() {
            for (site, status) in way.threads.iter() {
                note_thread(&mut new, self.name(*site), *status);
            }
            new.threads = self.subject.threads(&new.threads);
        }
        new.waited = new.waited.then(way.waited);
        new.settled = new.settled.then(way.settled);
        new.barriers = new.barriers.zip(way.barriers).map(|(a, b)| a.saturating_add(b));
        Some(new)
    }

    /// The functions that a value is the address of, if it is surely one of them.
    fn named(&self, value: &'a SymbolicValue) -> Option<Vec<FunctionId>> {
        let value = self.value(value);
        let named: Vec<FunctionId> = value.paths().iter().filter_map(|p| self.subject.function(p)).collect();
        (!named.is_empty() && named.len() == value.paths().len()).then_some(named)
    }

    fn site(&self, at: u32) -> Site {
        Site {
            function: self.function.number(),
            instruction: at,
        }
    }

    fn tell(&self, event: &'a Event, way: &Disjunct, observer: &mut dyn Observer) {
        let module = self.subject.module;
        let body = &module[self.function];
        let location = |at: u32| body.instructions[at as usize].location;
        let functions = |callees: &[Callee]| callees.iter().map(|c| FunctionId::new(c.0)).collect::<Vec<_>>();
        match event {
            Event::Access {
                at,
                operand,
                address,
                size,
                kind,
                atomic,
                volatile,
            } => {
                let operation = &body.instructions[*at as usize].operation;
                let Some(operand) = operands(operation).get(usize::from(*operand)).copied() else {
                    return;
                };
                observer.access(AccessEvent {
                    site: self.site(*at),
                    location: place(module, body, *at as usize),
                    operand,
                    address: &self.value(address),
                    size: *size,
                    kind: *kind,
                    atomic: *atomic,
                    volatile: *volatile,
                    tag: tag(operation),
                    way,
                });
            }
            Event::Call {
                at,
                callees,
                through,
                actuals,
                once,
                certain,
            } => {
                let actuals: Vec<SymbolicValue> = actuals.iter().map(|v| self.value(v)).collect();
                let named = through.as_ref().and_then(|value| self.named(value));
                let certain = *certain || named.as_ref().is_some_and(|n| n.len() == 1);
                let once = once
                    .as_ref()
                    .and_then(|control| self.lock(control))
                    .map(Cow::into_owned);
                for callee in named.unwrap_or_else(|| functions(callees)) {
                    observer.call(CallEvent {
                        site: self.site(*at),
                        location: location(*at),
                        callee,
                        through: through.as_ref(),
                        actuals: &actuals,
                        once: once.as_ref(),
                        certain,
                        way,
                    });
                }
            }
            Event::Creation {
                at,
                functions: started,
                through,
                argument,
                name,
                model,
            } => {
                let named = self.named(through);
                let name = self.name(*name);
                observer.creation(CreationEvent {
                    name,
                    site: self.site(*at),
                    location: location(*at),
                    functions: &named.unwrap_or_else(|| functions(started)),
                    through,
                    argument: &self.value(argument),
                    model,
                    counters: &counters(self.subject, name),
                    way,
                });
            }
            Event::Acquisition(at, lock, mode) => {
                if let Some(lock) = self.lock(lock) {
                    observer.acquisition(self.site(*at), location(*at), &lock, *mode, way);
                }
            }
            Event::Release(lock) => observer.release(lock.as_ref().and_then(|l| self.lock(l)).as_deref(), way),
            Event::HandMade(word) => {
                if let Some(word) = self.lock(word) {
                    observer.hand_made_lock(&word);
                }
            }
            Event::Nameless(at) => observer.nameless_lock(self.site(*at)),
            Event::Exit => observer.exit(way),
        }
    }
}

/// The operands of an instruction that may be addresses of what it accesses.
fn operands(operation: &Operation) -> SmallVec<Value, 4> {
    match operation {
        Operation::Load { address, .. }
        | Operation::Store { address, .. }
        | Operation::ReadModifyWrite { address, .. }
        | Operation::CompareExchange { address, .. }
        | Operation::MemoryFill { to: address, .. } => SmallVec::from([*address]),
        Operation::MemoryCopy { to, from, .. } => SmallVec::from([*to, *from]),
        Operation::Call { arguments, .. } => arguments.iter().copied().collect(),
        Operation::Assembly { operands, .. } => operands.iter().map(|o| o.value).collect(),
        _ => SmallVec::new(),
    }
}

/// The field that an instruction accesses.
fn tag(operation: &Operation) -> Option<TagId> {
    match operation {
        Operation::Load { access, .. }
        | Operation::Store { access, .. }
        | Operation::ReadModifyWrite { access, .. }
        | Operation::CompareExchange { access, .. } => access.tag,
        _ => None,
    }
}
