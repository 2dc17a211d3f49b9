//! Warnings (RELAY, section 3.4, figure 7): pairs of guarded accesses that may be to one place, with no lock in common,
//! one of them a write, not both atomic, and that may happen at the same time.
//!
//! Classes that are alike ([`likeness`]) are compared once, within [`bucket`]s (one object; one class of points-to; one
//! field; one route within crowded classes); what was left out is counted. A warning is a pair of statements: classes have
//! several, and pairs that stand on the same lines are one warning, the likeliest. [`PER_OBJECT`] are listed about each
//! object, and beyond them the likeliest of any two functions that no other warning names.

use crate::contexts::field_route::FieldRoute;
use crate::contexts::guarded_access::{ClassKey, Occurrence, Occurrences, may_be_equal};
use crate::contexts::top_down::TopDown;
use crate::domain::access_path::{Path, Root, Site};
use crate::domain::guard::{Guard, GuardName};
use crate::exec::execution::AccessKind;
use crate::options::Options;
use crate::program::subject::Subject;
use crate::threads::parallelism::Parallelism;
use crate::warnings::bucket::{self, Bucket};
use crate::warnings::evidence::{Confidence, Route};
use crate::warnings::likeness::{Decided, Groups};
use crate::warnings::own_frame::{Frames, keeps_apart};
use crate::warnings::place::Place;
use crate::warnings::rank::{self, Rank, Sizes};
use deadheat_ir::{LocationId, Module, StringId, TagId};
use rayon::prelude::*;
use rustc_hash::{FxHashMap, FxHashSet};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Warnings about one object that are listed unless more are asked for; the rest is counted.
const PER_OBJECT: usize = 24;

/// Warnings that all routes share, where they are too many for each to have those of an object; each has one at least.
const OF_ROUTES: usize = 10_000;
/// Warnings beyond those that are listed because no likelier one names the same two functions.
const OF_FUNCTIONS: usize = 10_000;
/// What a warning's score loses for each likelier one about the same object and functions, and how often at most.
const REPEATED: (i32, i32) = (3, 5);

/// What two accesses are both to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ObjectKey {
    /// A global, or what a call or frame makes.
    Object(Root),
    /// What is come to by one field, among very many objects that points-to cannot tell apart.
    Route(FieldRoute),
    /// Objects that points-to cannot tell apart, at this distance from their start.
    Class(u32, i64),
    /// A field of a struct, of any object.
    Field(TagId),
    /// Something that code gave which is not seen.
    Outside,
}

/// One side of a warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Side {
    /// What is accessed, how, under which locks.
    pub class: ClassKey,
    /// The statement.
    pub occurrence: Occurrence,
    /// The calls that make a confident warning plausible; none: those of the statement's context.
    pub route: Option<Route>,
}

/// A suspected race.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// What is raced for.
    pub object: ObjectKey,
    /// The two sides, by place in the source.
    pub sides: [Side; 2],
    /// How likely it is one, and why.
    pub rank: Rank,
    /// The variable or field, if the accesses name one.
    pub place: Option<Place>,
    /// Whether it is probably real.
    pub confidence: Confidence,
    /// What names it in baselines; none if only the search by place found it.
    pub listed_as: Option<Listing>,
}

/// The pair that the comparison of buckets chose for two lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// The path of the side that accesses fewer bytes.
    pub path: Option<Arc<Path>>,
    /// Where the two statements stand, and what they do.
    pub statements: [(Option<LocationId>, AccessKind); 2],
}

/// All warnings, best first, and what was left out.
#[derive(Clone, Debug, Default)]
pub struct Warnings {
    /// The warnings.
    pub warnings: Vec<Warning>,
    /// Comparisons that were not made.
    pub cut: usize,
    /// More warnings about objects that are listed.
    pub left_out: usize,
    /// Warnings dropped by RELAY's filters.
    pub filtered: usize,
}

/// When a pair of statements is met: bucket, classes, their occurrences. What is freed anywhere is met last.
type Met = (u32, (bool, usize), (bool, usize), usize, usize);

/// The best pair of statements on two lines; of equals the one that is met first.
#[derive(Clone, Copy)]
struct Best {
    score: i32,
    bucket: u32,
    /// By place in the source, by number.
    sides: [u32; 2],
}

/// The lines of a pair's sides, and the pair.
type OnLines = ([u32; 2], Best);

/// Classes to be compared.
pub(crate) struct Compared<'a> {
    pub(crate) subject: &'a Subject<'a>,
    pub(crate) found: &'a TopDown,
    pub(crate) groups: Groups<'a>,
    pub(crate) sizes: Sizes<'a>,
    frames: Frames,
    keys: Vec<ObjectKey>,
    filter: bool,
}

/// What comparing some buckets has given. Which of two pairs is better does not depend on which is met first, so buckets
/// are compared beside each other.
struct Comparison<'a, 'b> {
    of: &'b Compared<'a>,
    decided: Decided,
    /// By the line of a row's side; then by the other line, and whether that comes first. A row stays within few small tables.
    best: Vec<FxHashMap<(u32, bool), Best>>,
    filtered: usize,
}

/// Compares the classes, and lets `assess` revise the list.
pub(crate) fn warnings(
    subject: &Subject<'_>,
    found: &TopDown,
    parallelism: &Parallelism<'_>,
    options: &Options,
    assess: impl FnOnce(&Compared<'_>, &mut Vec<Warning>),
) -> Warnings {
    let classes: Vec<(&ClassKey, &Occurrences)> = found.classes.iter().map(|(c, o)| (c, o)).collect();
    let (sizes, groups) = rayon::join(
        || Sizes::of(subject, &classes),
        || Groups::of(subject.module, classes.clone(), parallelism),
    );
    let routes: Vec<_> = (0..groups.groups.len()).map(|n| groups.class(n).route).collect();
    let mut buckets = buckets(subject, &groups);
    let shares = sort_out_crowded(&mut buckets, &groups);
    let (keys, mut buckets): (Vec<ObjectKey>, Vec<Bucket>) = buckets.into_iter().unzip();
    let compared = Compared {
        subject,
        found,
        groups,
        sizes,
        frames: Frames::of(found),
        keys,
        filter: options.relay_filters,
    };
    let promise = |group| rank::promise(found, compared.groups.class(group));
    let promises: Vec<i32> = (0..compared.groups.groups.len()).into_par_iter().map(promise).collect();
    let cut = buckets
        .par_iter_mut()
        .zip(shares)
        .with_max_len(16)
        .map(|(bucket, share)| bucket.cut(share, &promises, &routes, &compared.groups))
        .sum();
    // A few buckets have most of the work, and lie side by side: whoever is free takes the next row.
    let rows = buckets.iter().enumerate();
    let rows: Vec<(usize, usize)> = rows.flat_map(|(n, b)| (0..b.rows()).map(move |row| (n, row))).collect();
    let next = AtomicUsize::new(0);
    let take = || rows.get(next.fetch_add(1, Ordering::Relaxed));
    let work = |_| {
        let mut comparison = Comparison::new(&compared);
        while let Some((number, row)) = take() {
            comparison.compare(*number, buckets[*number].pairs(*row, &routes));
        }
        (comparison.filtered, comparison.found())
    };
    let workers = (0..rayon::current_num_threads()).into_par_iter();
    let (filtered, all): (Vec<usize>, Vec<Vec<OnLines>>) = workers.map(work).unzip();
    let all = all.into_iter().reduce(|mut all, more| {
        all.extend(more);
        all
    });
    let mut warnings = Warnings {
        cut,
        filtered: filtered.iter().sum(),
        ..Comparison::new(&compared).finish(all.unwrap_or_default(), options.per_object)
    };
    assess(&compared, &mut warnings.warnings);
    warnings
}

impl<'a, 'b> Comparison<'a, 'b> {
    fn new(of: &'b Compared<'a>) -> Self {
        Comparison {
            of,
            decided: Decided::default(),
            best: vec![FxHashMap::default(); of.groups.lines],
            filtered: 0,
        }
    }

    /// What was found; two lines may come twice.
    fn found(self) -> Vec<OnLines> {
        let mut all = Vec::with_capacity(self.best.iter().map(FxHashMap::len).sum());
        for (line, best) in (0..).zip(self.best) {
            let lines = |(other, is_first)| if is_first { [other, line] } else { [line, other] };
            all.extend(best.into_iter().map(|(other, best)| (lines(other), best)));
        }
        all
    }

    /// Compares pairs of a bucket.
    fn compare(&mut self, number: usize, pairs: impl Iterator<Item = (usize, usize)>) {
        let key = self.of.keys[number];
        for (a, b) in pairs {
            if self.of.conflict(&mut self.decided, key, a, b) {
                self.race(number as u32, a, b);
            }
        }
    }

    /// The pairs of two groups' statements that are better than what is known on their lines.
    fn race(&mut self, bucket: u32, a: usize, b: usize) {
        let mut ranks = [None, None];
        let groups = &self.of.groups;
        for p in groups.statements(a) {
            for q in groups.statements(b) {
                let turned = self.is_turned(bucket, p, q);
                let sides = if self.place(p) > self.place(q) { [q, p] } else { [p, q] };
                let turned = turned != (sides[0] != p);
                let (score, filtered) = *ranks[usize::from(turned)].get_or_insert_with(|| {
                    let (x, y) = (groups.class(a), groups.class(b));
                    let (x, y) = if turned { (y, x) } else { (x, y) };
                    let rank = rank::rank(self.of.found, &self.of.sizes, x, y);
                    (rank.score, rank.filters.any())
                });
                if self.of.filter && filtered {
                    self.filtered += 1;
                    continue;
                }
                self.offer(p, q, Best { score, bucket, sides });
            }
        }
    }

    /// Takes a pair that is better than what is known.
    fn offer(&mut self, of_row: u32, other: u32, mut new: Best) {
        let line = |statement: u32| self.of.groups.statements[statement as usize].line;
        let (line, other) = (line(of_row) as usize, (line(other), new.sides[0] == other));
        let known = self.best[line].get(&other);
        // Doubt only takes away.
        if known.is_some_and(|known| !self.is_better(&new, known)) {
            return;
        }
        let sides = new.sides.map(|s| self.side(s));
        new.score += rank::doubt(self.of.found, &self.of.sizes, sides).map_or(0, |(weight, _)| weight);
        if known.is_none_or(|known| self.is_better(&new, known)) {
            self.best[line].insert(other, new);
        }
    }

    fn is_better(&self, new: &Best, old: &Best) -> bool {
        let first = |best: &Best| (best.score, Reverse(best.bucket));
        let order = first(new).cmp(&first(old));
        order.then_with(|| self.met(old).cmp(&self.met(new))).is_gt()
    }

    fn place(&self, statement: u32) -> (u32, Site) {
        self.of.groups.statements[statement as usize].place()
    }

    fn side(&self, statement: u32) -> (&'a ClassKey, Occurrence) {
        let groups = &self.of.groups;
        let statement = &groups.statements[statement as usize];
        (groups.classes[statement.class].0, statement.occurrence)
    }

    /// The order in which a bucket's statements are met.
    fn order(&self, bucket: u32, statement: u32) -> ((bool, usize), usize) {
        let in_class = matches!(self.of.keys[bucket as usize], ObjectKey::Class(..));
        let freed = in_class && self.side(statement).0.kind == AccessKind::Free;
        let statement = &self.of.groups.statements[statement as usize];
        ((freed, statement.class), statement.number)
    }

    fn is_turned(&self, bucket: u32, p: u32, q: u32) -> bool {
        self.order(bucket, p) > self.order(bucket, q)
    }

    fn met(&self, best: &Best) -> Met {
        let [mut a, mut b] = best.sides.map(|s| self.order(best.bucket, s));
        if a > b {
            std::mem::swap(&mut a, &mut b);
        }
        (best.bucket, a.0, b.0, a.1, b.1)
    }

    /// The warnings, best first; at most so many about each object, if that is said.
    fn finish(self, mut all: Vec<OnLines>, per_object: Option<usize>) -> Warnings {
        all.par_sort_unstable_by_key(|([line, other], _)| u64::from(*line) << 32 | u64::from(*other));
        all.dedup_by(|new, known| {
            if new.0 == known.0 && self.is_better(&new.1, &known.1) {
                known.1 = new.1;
            }
            new.0 == known.0
        });
        all.par_sort_unstable_by_key(|(lines, best)| (Reverse(best.score), best.bucket, *lines));
        let mut warnings = Warnings::default();
        let mut of_object = vec![0; self.of.keys.len()];
        let mut listed = Vec::new();
        let mut named: FxHashSet<Functions> = FxHashSet::default();
        let mut room = if per_object.is_some() { 0 } else { OF_FUNCTIONS };
        let module = self.of.subject.module;
        let most = self.most(&all, per_object);
        for (_, best) in all {
            let count = &mut of_object[best.bucket as usize];
            *count += 1;
            let fits = *count <= most[best.bucket as usize];
            let is_new = room > 0 && named.insert(functions(module, best.sides.map(|s| self.side(s).1)));
            room -= usize::from(is_new && !fits);
            match fits || is_new {
                true => listed.push(best),
                false => warnings.left_out += 1,
            }
        }
        warnings.warnings = listed.par_iter().map(|best| self.warning(best)).collect();
        spread(module, &mut warnings.warnings);
        warnings
    }

    /// How many warnings of each bucket are listed.
    fn most(&self, all: &[OnLines], per_object: Option<usize>) -> Vec<usize> {
        let is_route = |key: &ObjectKey| matches!(key, ObjectKey::Route(_));
        let mut counts = vec![0; self.of.keys.len()];
        all.iter().for_each(|(_, best)| counts[best.bucket as usize] += 1);
        let of_routes = self.of.keys.iter().zip(counts).filter(|(key, _)| is_route(key));
        let of_route = bucket::equal_share(of_routes.map(|(_, count)| count).collect(), OF_ROUTES, PER_OBJECT).max(1);
        let most = |key| per_object.unwrap_or(if is_route(key) { of_route } else { PER_OBJECT });
        self.of.keys.iter().map(most).collect()
    }

    fn warning(&self, best: &Best) -> Warning {
        let sides = best.sides.map(|s| self.side(s));
        let mut rank = rank::rank(self.of.found, &self.of.sizes, sides[0].0, sides[1].0);
        if let Some((weight, reason)) = rank::doubt(self.of.found, &self.of.sizes, sides) {
            rank.score += weight;
            rank.reasons.push(reason);
        }
        rank.further = rank::order(self.of.found, &self.of.sizes, sides).is_some();
        Warning {
            object: self.of.keys[best.bucket as usize],
            rank,
            place: Place::of_pair(self.of.subject.module, sides.map(|(class, _)| class)),
            confidence: Confidence::Unassessed,
            listed_as: Some(Listing {
                path: std::cmp::min_by_key(sides[0].0, sides[1].0, |class| class.size)
                    .path
                    .clone(),
                statements: sides.map(|(class, occurrence)| (occurrence.location, class.kind)),
            }),
            sides: sides.map(|(class, occurrence)| Side {
                class: class.clone(),
                occurrence,
                route: None,
            }),
        }
    }
}

/// The functions of two statements in the source, in order.
type Functions = [(Option<StringId>, u32); 2];

fn functions(module: &Module, sides: [Occurrence; 2]) -> Functions {
    let mut functions = sides.map(|side| match side.location {
        Some(location) => (Some(module[location].function), 0),
        None => (None, side.site.function),
    });
    functions.sort_unstable();
    functions
}

/// Puts what says little that is new further down: the best warning about each object comes before all further ones, and
/// of those the ones about other functions gain on the rest.
fn spread(module: &Module, warnings: &mut [Warning]) {
    let mut listed: FxHashSet<ObjectKey> = FxHashSet::default();
    let mut times: FxHashMap<(ObjectKey, Functions), i32> = FxHashMap::default();
    for warning in warnings.iter_mut() {
        // Fields of what points-to does not tell apart are one object.
        let object = match warning.object {
            ObjectKey::Class(class, _) => ObjectKey::Class(class, 0),
            object => object,
        };
        warning.rank.further = warning.rank.further || !listed.insert(object);
        let sides = warning.sides.each_ref().map(|side| side.occurrence);
        let times = times.entry((object, functions(module, sides))).or_default();
        warning.rank.score -= REPEATED.0 * REPEATED.1.min(*times);
        *times += 1;
    }
    warnings.sort_by_cached_key(|w| (w.rank.further, Reverse(w.rank.score)));
}

impl Compared<'_> {
    /// Whether the accesses of two groups are a race, as far as can be told.
    fn conflict(&self, decided: &mut Decided, key: ObjectKey, a: usize, b: usize) -> bool {
        let (x, y) = (self.groups.class(a), self.groups.class(b));
        // What goes from one object was compared there; two objects are two.
        let root = |c: &ClassKey| c.path.as_ref().map(|p| p.root).filter(|r| r.is_object());
        let same = root(x).is_some() && root(x) == root(y);
        let two = object_of(x).is_some() && object_of(y).is_some();
        (matches!(key, ObjectKey::Object(_)) || !(same || two)) && self.may_race(decided, a, b, false)
    }

    /// The same, whichever bucket they are in. With `same_offset`, their offsets in a points-to class are not compared.
    pub(crate) fn may_race(&self, decided: &mut Decided, a: usize, b: usize, same_offset: bool) -> bool {
        let (subject, found, frames, groups) = (self.subject, self.found, &self.frames, &self.groups);
        let (x, y) = (groups.class(a), groups.class(b));
        if x.of_lock != y.of_lock {
            return false;
        }
        let object = object_of(x).filter(|o| object_of(y) == Some(*o));
        let thread_local = |o: Root| matches!(o, Root::Global(number) if subject.is_thread_local(number));
        if object.is_some_and(|o| thread_local(o) || !frames.may_be_one(o, x.root, y.root)) {
            return false;
        }
        let writes = |c: &ClassKey| c.kind != AccessKind::Read;
        let own = |root: Root| found.roots[x.root].own.contains(&root);
        let apart = |a, b| lent(found, a, b) || groups.parallelism.is_enabled() && keeps_apart(&found.roots, a, b);
        if apart(x, y) || apart(y, x) {
            return false;
        }
        let outside = |class| subject.aliasing.is_outside(class);
        let is_shifted = same_offset && x.cell.zip(y.cell).is_some_and(|(x, y)| x.class == y.class && x != y);
        let aligned = is_shifted.then(|| ClassKey { cell: x.cell, ..y.clone() });
        (writes(x) || writes(y))
            && !(x.atomic && y.atomic)
            && groups.may_meet(decided, a, b)
            && may_be_equal(x, aligned.as_ref().unwrap_or(y), &own, &outside)
    }
}

/// Whether a lock that is lent to the one's thread keeps the other out: it holds the lock itself, or another lender's.
fn lent(found: &TopDown, a: &ClassKey, b: &ClassKey) -> bool {
    let holds = |lock: &Path, lender: usize| {
        let absolute = |g: &Guard| matches!(&g.name, GuardName::Absolute(held) if held == lock);
        let itself = b.root != lender && b.guards.iter().any(absolute);
        let mut others = found.roots[b.root].lent.iter();
        itself || others.any(|(other, from)| other == lock && *from != lender)
    };
    let mut lent = found.roots[a.root].lent.iter();
    lent.any(|(lock, lender)| holds(lock, *lender))
}

/// The object that a class is surely in.
pub fn object_of(class: &ClassKey) -> Option<Root> {
    class
        .path
        .as_ref()
        .filter(|p| p.root.is_object() && !p.loads())
        .map(|p| p.root)
}

/// Groups that may be to one place.
fn buckets(subject: &Subject<'_>, groups: &Groups<'_>) -> BTreeMap<ObjectKey, Bucket> {
    let outside = |class: &ClassKey| class.cell.is_some_and(|c| subject.aliasing.is_outside(c.class));
    let all = || (0..groups.groups.len()).map(|n| (n, groups.class(n)));
    let fields: FxHashSet<TagId> = all().filter(|(_, c)| outside(c)).filter_map(|(_, c)| c.tag).collect();
    let mut buckets: BTreeMap<ObjectKey, Bucket> = BTreeMap::new();
    let mut everywhere: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    for n in 0..groups.groups.len() {
        let class = groups.class(n);
        let mut add = |key| buckets.entry(key).or_default().add(n, class.kind);
        if let Some(root) = class.path.as_ref().map(|p| p.root).filter(|r| r.is_object()) {
            add(ObjectKey::Object(root));
        }
        match (class.cell, class.tag) {
            (Some(cell), _) if class.kind == AccessKind::Free => everywhere.entry(cell.class).or_default().push(n),
            (Some(cell), _) => {
                // Apart by field and offset, so that a big class is no square. Accesses of other sizes overlap in the
                // words that they share.
                let last = cell.offset.saturating_add(class.size.min(64) as i64 - 1);
                for word in cell.offset.div_euclid(8)..=last.div_euclid(8) {
                    add(ObjectKey::Class(cell.class, word * 8));
                }
            }
            (None, Some(tag)) => add(ObjectKey::Field(tag)),
            (None, None) => {}
        }
        if let (Some(_), Some(tag)) = (class.cell, class.tag.filter(|t| fields.contains(t))) {
            add(ObjectKey::Field(tag));
        }
        if outside(class) {
            add(ObjectKey::Outside);
        }
    }
    for (class, freed) in everywhere {
        let all = ObjectKey::Class(class, i64::MIN)..=ObjectKey::Class(class, i64::MAX);
        for (_, bucket) in buckets.range_mut(all) {
            freed.iter().for_each(|n| bucket.add(*n, AccessKind::Free));
        }
    }
    buckets
}

/// Adds a bucket for each route in the buckets of classes that need more than their share; says how many comparisons each
/// bucket may have then.
fn sort_out_crowded(buckets: &mut BTreeMap<ObjectKey, Bucket>, groups: &Groups<'_>) -> Vec<usize> {
    let share = bucket::share(buckets.values().map(Bucket::size).collect(), 0);
    let is_crowded = |key: &ObjectKey, bucket: &Bucket| matches!(key, ObjectKey::Class(..)) && bucket.size() > share;
    let mut in_crowd = vec![false; groups.groups.len()];
    for (_, bucket) in buckets.iter_mut().filter(|(key, bucket)| is_crowded(key, bucket)) {
        bucket.sort_out().for_each(|group| in_crowd[group] = true);
    }
    for group in (0..in_crowd.len()).filter(|group| in_crowd[*group]) {
        let class = groups.class(group);
        if let Some(key) = class.route.map(ObjectKey::Route) {
            buckets.entry(key).or_default().add(group, class.kind);
        }
    }
    let gets_rest =
        |(key, bucket): &(&ObjectKey, &Bucket)| matches!(key, ObjectKey::Route(_)) || is_crowded(key, bucket);
    let (late, others): (Vec<_>, Vec<_>) = buckets.iter().partition(gets_rest);
    let spent = others.iter().map(|(_, bucket)| bucket.size().min(share)).sum();
    let of_rest = bucket::share(late.iter().map(|(_, bucket)| bucket.size()).collect(), spent);
    let shares = buckets
        .iter()
        .map(|each| if gets_rest(&each) { of_rest } else { share });
    shares.collect()
}
