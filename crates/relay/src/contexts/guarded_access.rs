//! Guarded accesses (RELAY, section 3.3), as equivalence classes: all accesses of a root that are alike in where they go,
//! what they do, under which locks, beside which threads. A program has few classes and many accesses.

use crate::contexts::field_route::FieldRoute;
use crate::domain::access_path::{Path, Root, Site, Step, Symbol};
use crate::domain::guard::{self, Guards};
use crate::domain::state::Threads;
use crate::domain::symbolic_value::SymbolicValue;
use crate::domain::waited::Waited;
use crate::exec::execution::{AccessEvent, AccessKind};
use crate::program::idle_owner::Idle;
use crate::program::subject::{Cell, Subject};
use crate::threads::parallelism::Moment;
use deadheat_ir::{FunctionId, LocationId, SymbolKind, TagId};
use hashbrown::HashTable;
use rayon::prelude::*;
use rustc_hash::{FxBuildHasher, FxHashMap};
use smallvec::SmallVec;
use std::hash::BuildHasher;
use std::sync::Arc;

/// What accesses of one class have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClassKey {
    /// The root's number.
    pub root: usize,
    /// Where, if that has a name.
    pub path: Option<Arc<Path>>,
    /// Where, by points-to.
    pub cell: Option<Cell>,
    /// The field.
    pub tag: Option<TagId>,
    /// The last field on the way there.
    pub route: Option<FieldRoute>,
    /// Bytes.
    pub size: u64,
    /// What it does.
    pub kind: AccessKind,
    /// Whether it is atomic.
    pub atomic: bool,
    /// It begins, uses or ends the life of a lock or condition: that is compared with nothing else.
    pub of_lock: bool,
    /// Locks.
    pub guards: Arc<Guards>,
    /// Threads that run, as its thread knows.
    pub threads: Threads,
    /// Barriers passed.
    pub barriers: Option<u8>,
    /// Whether its thread has waited, and for more than a condition.
    pub waited: [Waited; 2],
    /// Why the thread that owns the memory does not run.
    pub idle: Option<Idle>,
}

impl ClassKey {
    /// What comes between its cell and its guards in the order of classes.
    pub(crate) fn how(&self) -> impl Ord + use<> {
        (self.tag, self.route, self.size, self.kind, self.atomic, self.of_lock)
    }
}

/// One of a class.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Occurrence {
    /// The instruction.
    pub site: Site,
    /// Where it stands in the source.
    pub location: Option<LocationId>,
    /// The context in which it is executed, by number.
    pub context: u32,
    /// Whether it is volatile.
    pub volatile: bool,
}

/// The accesses of a class.
pub type Occurrences = SmallVec<Occurrence, 1>;

/// Occurrences that a class keeps; more are counted.
pub const OCCURRENCES: usize = 16;

/// Parts into which classes are sorted out before they are put together.
const PARTS: usize = 8;

/// Classes of a program in the making. What comes is sorted out by its hash, so that parts grow beside each other.
#[derive(Debug, Default)]
pub(crate) struct Classes {
    parts: [Part; PARTS],
}

/// Classes as they came, and where each is by its hash: a table of the classes themselves would be moved whenever it grows.
#[derive(Debug, Default)]
struct Part {
    classes: Vec<(ClassKey, Occurrences)>,
    places: HashTable<(u64, u32)>,
}

impl Classes {
    /// Adds what one execution after the other showed; says how many occurrences their classes do not keep.
    pub(crate) fn add(&mut self, shown: Vec<Vec<(ClassKey, Occurrence)>>) -> usize {
        let hash = |(class, _): &(ClassKey, Occurrence)| {
            let held_once = (class.path.as_ref().map(address), address(&class.guards));
            FxBuildHasher.hash_one((held_once, class.cell, class.root, class.kind, &class.threads))
        };
        let hashes: Vec<Vec<u64>> = shown.par_iter().map(|each| each.iter().map(hash).collect()).collect();
        let take = |(number, part): (usize, &mut Part)| {
            let all = hashes.iter().flatten().zip(shown.iter().flatten());
            let own = all.filter(|(hash, _)| (**hash >> 32) as usize % PARTS == number);
            own.filter_map(|(hash, (class, occurrence))| part.keep(*hash, class, *occurrence))
                .count()
        };
        let left_out = self.parts.par_iter_mut().enumerate().map(take).sum();
        shown.into_par_iter().for_each(drop);
        left_out
    }

    /// All, in order.
    pub(crate) fn in_order(self) -> Vec<(ClassKey, Occurrences)> {
        let all: Vec<&(ClassKey, Occurrences)> = self.parts.iter().flat_map(|part| &part.classes).collect();
        let (paths, guards) = rayon::join(
            || ranks(all.iter().filter_map(|(class, _)| class.path.as_ref())),
            || ranks(all.iter().map(|(class, _)| &class.guards)),
        );
        // Most are told apart by these numbers, without a look at what they point to.
        let beginning = |class: &ClassKey| {
            let path = class.path.as_ref().map(|path| paths[&address(path)]);
            (class.root, path, class.cell)
        };
        let rest = |c: &ClassKey| (c.how(), guards[&address(&c.guards)]);
        let mut all: Vec<_> = all.into_par_iter().map(|each| (beginning(&each.0), each)).collect();
        all.par_sort_unstable_by(|(x, (a, _)), (y, (b, _))| {
            x.cmp(y).then_with(|| rest(a).cmp(&rest(b))).then_with(|| a.cmp(b))
        });
        all.into_par_iter().map(|(_, each)| each.clone()).collect()
    }
}

impl Part {
    /// Adds one of a class; gives it back if the class has enough.
    fn keep(&mut self, hash: u64, class: &ClassKey, occurrence: Occurrence) -> Option<Occurrence> {
        let is_it = |(other, at): &(u64, u32)| *other == hash && self.classes[*at as usize].0 == *class;
        let place = self.places.entry(hash, is_it, |(hash, _)| *hash);
        let at = place.or_insert((hash, self.classes.len() as u32)).get().1 as usize;
        if at == self.classes.len() {
            self.classes.push((class.clone(), Occurrences::new()));
        }
        let kept = &mut self.classes[at].1;
        if kept.iter().any(|o| o.site == occurrence.site) {
            return None;
        }
        match kept.len() < OCCURRENCES {
            true => kept.push(occurrence),
            false => return Some(occurrence),
        }
        None
    }
}

/// What tells paths, or guards, of classes apart: equal ones are held once ([`crate::domain::interned`]).
pub(crate) fn address<T>(held_once: &Arc<T>) -> usize {
    Arc::as_ptr(held_once) as usize
}

/// The place of each in their order, by its address.
fn ranks<'a, T: Ord + 'a>(all: impl Iterator<Item = &'a Arc<T>>) -> FxHashMap<usize, u32> {
    let all: FxHashMap<usize, &Arc<T>> = all.map(|each| (address(each), each)).collect();
    let mut all: Vec<&Arc<T>> = all.into_values().collect();
    all.sort_unstable();
    all.into_iter().map(address).zip(0..).collect()
}

/// The classes of an access; none if no other thread can make a conflicting one.
pub fn classes(
    subject: &Subject<'_>,
    event: &AccessEvent<'_>,
    root: usize,
    idle: Option<Idle>,
    is_single: &dyn Fn(&Path) -> bool,
) -> Vec<ClassKey> {
    let function = FunctionId::new(event.site.function);
    let cell = subject.aliasing.pointee(function, event.operand);
    let merged = match event.address {
        SymbolicValue::May(name, _) => Some(name),
        _ => None,
    };
    let of_lock = is_of_lock(subject, event);
    let route = event.tag.map(FieldRoute::to);
    let route = route.or_else(|| FieldRoute::of(&subject.module[function], event.operand));
    let class = |path: Option<&Path>| ClassKey {
        root,
        guards: subject.guards(&guard::guards(&event.way.locks, path, merged, is_single)),
        path: path.map(|path| subject.path(path)),
        cell,
        tag: event.tag,
        route,
        size: event.size,
        kind: event.kind,
        atomic: event.atomic || event.volatile && subject.volatile_is_marked,
        of_lock,
        threads: event.way.threads.clone(),
        barriers: event.way.barriers,
        waited: [event.way.waited, event.way.settled],
        idle,
    };
    let paths = event.address.paths();
    if paths.is_empty() {
        let shared = cell.is_some_and(|c| subject.aliasing.is_shared(c.class));
        return if shared { vec![class(None)] } else { vec![] };
    }
    let visible = |path: &&Path| is_visible(subject, event, path, cell);
    paths.iter().filter(visible).map(|path| class(Some(path))).collect()
}

/// Whether an access is what a call does to a lock or condition itself.
pub(crate) fn is_of_lock(subject: &Subject<'_>, event: &AccessEvent<'_>) -> bool {
    let call = (event.size == 1).then(|| subject.modelled_call(event.site)).flatten();
    call.is_some_and(|(model, _)| model.uses.or(model.resets).is_some())
}

/// Whether another thread may reach the memory.
fn is_visible(subject: &Subject<'_>, event: &AccessEvent<'_>, path: &Path, cell: Option<Cell>) -> bool {
    let shared = || cell.is_none_or(|c| subject.aliasing.is_shared(c.class));
    match path.root {
        _ if path.loads() => shared(),
        Root::Global(number) => {
            let Some(symbol) = subject.symbol(number) else {
                return false;
            };
            match &subject.module[symbol].kind {
                SymbolKind::Variable {
                    constant, thread_local, ..
                } => !constant && (!thread_local || subject.module[symbol].address_taken && shared()),
                _ => false,
            }
        }
        root @ (Root::Local(_) | Root::Fresh(_)) => !event.way.is_private(root),
        _ => shared(),
    }
}

/// Whether two accesses may be to a common byte. `own`: each instance of the root has its own of these objects;
/// `outside`: the class is one of objects from code that is not seen.
pub fn may_be_equal(a: &ClassKey, b: &ClassKey, own: &dyn Fn(Root) -> bool, outside: &dyn Fn(u32) -> bool) -> bool {
    if let (Some(p), Some(q)) = (&a.path, &b.path) {
        let objects = p.root.is_object() && q.root.is_object() && !p.loads() && !q.loads();
        if objects {
            let overlap = p.root == q.root && may_overlap_across(p, a.size, q, b.size);
            return overlap && !(a.root == b.root && (own(p.root) || each_its_own(p, a.size, q, b.size)));
        }
        if p == q {
            return !(a.root == b.root && each_its_own(p, a.size, q, b.size));
        }
        if p.root == q.root && p.steps.len() == q.steps.len() {
            // One base, other places in it.
            let same_base = p.steps[..p.steps.len() - 1] == q.steps[..q.steps.len() - 1];
            if same_base {
                return may_overlap_across(p, a.size, q, b.size);
            }
        }
    }
    match (a.cell, b.cell) {
        // Where the object comes from is not known, so its type has to tell.
        (Some(x), Some(y)) if x.class != y.class => match (a.tag, b.tag) {
            (Some(t), Some(u)) => t == u && (outside(x.class) || outside(y.class)),
            _ => outside(x.class) && outside(y.class),
        },
        (Some(x), Some(y)) => {
            // Fields that are both known are the same field, or different memory.
            let fields = matches!((a.tag, b.tag), (Some(t), Some(u)) if t != u);
            !fields && cells_overlap(a, x, b, y)
        }
        _ => a.tag.is_some() && a.tag == b.tag,
    }
}

/// Overlap of accesses in different threads: an index of one is no index of the other, whatever it is called.
fn may_overlap_across(p: &Path, size: u64, q: &Path, other: u64) -> bool {
    let unknown = |step: &Step| {
        let mut step = step.clone();
        step.index.iter_mut().for_each(|i| i.symbol = Symbol::Any);
        step
    };
    crate::domain::access_path::may_overlap(&unknown(p.last()), size, &unknown(q.last()), other)
}

fn cells_overlap(a: &ClassKey, x: Cell, b: &ClassKey, y: Cell) -> bool {
    let apart = y.offset.wrapping_sub(x.offset);
    let free = a.kind == AccessKind::Free || b.kind == AccessKind::Free;
    free || apart < a.size as i64 && apart.wrapping_neg() < b.size as i64
}

/// Whether two instances of one creation access different elements: each has its own index.
fn each_its_own(p: &Path, size: u64, q: &Path, other: u64) -> bool {
    let (Some(x), Some(y)) = (&p.last().index, &q.last().index) else {
        return false;
    };
    let instance = matches!(&x.symbol, Symbol::Value(v) if matches!(v.root, Root::Instance(_)) && !v.loads());
    x == y && instance && in_one_element(p.last(), size, q.last(), other)
}

/// Whether two accesses to an array stay within one element, and the same one where their indices are equal.
pub(crate) fn in_one_element(p: &Step, size: u64, q: &Step, other: u64) -> bool {
    let stride = |step: &Step| step.index.as_ref().map_or(0, |index| index.stride as i64);
    let (stride @ 1.., true) = (stride(p), stride(p) == stride(q)) else {
        return false;
    };
    let element = |offset: i64, size: u64| {
        let last = offset.wrapping_add(size as i64 - 1);
        (offset.div_euclid(stride) == last.div_euclid(stride)).then_some(offset.div_euclid(stride))
    };
    let (a, b) = (element(p.offset, size), element(q.offset, other));
    a.is_some() && a == b
}

impl ClassKey {
    /// When it happens.
    pub fn moment(&self) -> Moment<'_> {
        Moment {
            root: self.root,
            threads: &self.threads,
            barriers: self.barriers,
        }
    }
}
