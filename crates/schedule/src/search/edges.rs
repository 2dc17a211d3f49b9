//! Records the edges of one run: the pairs of conflicting operations of different threads on one object.
//!
//! An operation is the source of an edge if another thread later makes a conflicting operation on the same object.
//! Sources are counted by location. Where the two operations are adjacent (a write follows the last write and the reads
//! since; a read follows the last write), the pair of locations is recorded too, once, with its first occurrence.
//!
//! A location that has added many objects to the log adds only a sample of further ones, chosen by address. Its operations on
//! objects that other locations have added are all seen.

use super::turns::Turns;
use alloc::vec::Vec;
use core::ops::Range;
use deadheat_model::search::{Edge, Observed, Occurrence, Source};
use deadheat_model::{ObjectKind, Operation, ThreadId};
use hashbrown::{HashMap, HashSet};
use rustc_hash::FxBuildHasher;

const MAX_EDGES: usize = 1 << 16;
const MAX_OBJECTS: usize = 1 << 21;
/// The number of objects that one code location adds to the log in full. After that, it adds only one in `SAMPLE_PERIOD`.
const DENSE_OBJECTS: u32 = 1024;
const SAMPLE_PERIOD: u64 = 64;
/// The number of threads whose last read of an object is kept.
const READERS: usize = 2;

/// The object that an operation accesses, and whether the access counts as a write.
#[derive(Clone, Copy, Debug)]
pub struct Touch {
    /// The address of the accessed object.
    pub object: u64,
    /// Whether the operation conflicts with reads too.
    pub writes: bool,
}

impl Touch {
    /// The object that an operation accesses. An unlock has none, since the lock operations alone determine the order of critical sections.
    #[inline(always)]
    pub fn of(operation: &Operation) -> Option<Touch> {
        let (object, writes) = match operation {
            Operation::Release(
                ObjectKind::Mutex | ObjectKind::RwLock | ObjectKind::SpinLock | ObjectKind::PythonLock,
                _,
            ) => return None,
            Operation::Acquire(_, object) | Operation::Release(_, object) => (object.address, true),
            Operation::Part(part) => (part.object.address, true),
            Operation::Atomic(access) | Operation::Access(access) => (access.bytes.start, access.kind.writes()),
            // The kernel's state counts as one object. Its address has 48 bits like any other, and lies above the program's.
            Operation::External => ((1 << 48) - 1, true),
            _ => return None,
        };
        Some(Touch { object, writes })
    }

    pub(super) fn conflicts(self, other: Touch) -> bool {
        self.object == other.object && (self.writes || other.writes)
    }
}

/// The outcome of pausing a thread before an operation in order to let another thread access the object first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Test {
    /// The thread was not paused, or the pause was cut short.
    None,
    /// Another thread operated on the object first.
    Reversed,
    /// No other thread operated on the object, although all ran as far as they could.
    Exhausted,
}

#[derive(Clone, Debug, Default)]
struct Object {
    address: u64,
    write: Option<Occurrence>,
    reads: [Option<Occurrence>; READERS],
    /// The first operation on the object. It is kept until a second thread uses the object.
    first: Option<Occurrence>,
    /// The thread that made the last operation on the object.
    thread: Option<ThreadId>,
    /// The number of operations on the object that were made by a different thread than the previous one.
    changes: u32,
    writes: u32,
}

/// The latest operations of one code location on one object, kept until it is known whether a conflicting one of another thread follows.
#[derive(Clone, Copy, Debug)]
struct Latest {
    at: Occurrence,
    touch: Touch,
    /// The index of the accessed object in `EdgeLog::objects`.
    object: usize,
    /// The object's `changes` counter after the last of these operations. `writes` is the corresponding copy of its `writes` counter.
    changes: u32,
    writes: u32,
    /// The number of these operations that no pause has reversed. `exhausted` counts those whose pause ended with `Test::Exhausted`.
    executions: u64,
    exhausted: u64,
    /// The number of operations counted in `exhausted` that directly followed another thread's operation on the object.
    overtaken: u64,
}

impl Latest {
    #[inline(always)]
    fn is_followed_at(&self, object: &Object) -> bool {
        object.changes != self.changes && (self.touch.writes || object.writes != self.writes)
    }
}

#[derive(Clone, Debug, Default)]
struct Location {
    source: Source,
    latest: Option<Latest>,
    /// An operation at this location that a conflicting operation of another thread followed, and that other thread.
    witness: Option<(Occurrence, ThreadId)>,
    /// The source location of the last edge to this location that was found in the list. It saves looking that edge up again.
    known_source: Option<u64>,
    /// The number of objects that this location has added to the log.
    added: u32,
    /// Whether a thread was paused at this location until no other thread could go on.
    was_exhausted: bool,
}

impl Location {
    /// Counts the location's latest operations as sources of edges if another thread has since made a conflicting operation on `object`.
    #[inline(always)]
    fn settle(&mut self, object: &Object) {
        if let Some(latest) = self.latest.take_if(|latest| latest.is_followed_at(object)) {
            self.source.occurrences += latest.executions;
            self.source.forced += latest.exhausted;
            self.witness = self.witness.or(object.thread.map(|reader| (latest.at, reader)));
        }
    }

    /// Finishes counting the location's latest operations, as no later one is on their object. If no other thread followed them, those that
    /// an exhausted pause put directly after another thread's operation count as reversed. Those after the thread's own operation do not,
    /// since nothing has come between the two yet.
    #[inline(always)]
    fn close(&mut self, objects: &[Object]) {
        if let Some(object) = self.latest.as_ref().and_then(|latest| objects.get(latest.object)) {
            self.settle(object);
            let last = self.latest.map_or(0, |latest| latest.overtaken);
            self.source.occurrences += last;
            self.source.reversed += last;
        }
        self.latest = None;
    }
}

/// The edges of a run. Each pair of source and target locations is stored once, with its first occurrence.
#[derive(Clone, Debug, Default)]
struct Edges {
    pairs: HashSet<(u64, u64), FxBuildHasher>,
    list: Vec<Edge>,
    dropped: u64,
}

impl Edges {
    /// Adds an edge, unless it is known or the list is full. Returns whether the edge is in the list afterwards.
    #[inline(never)]
    fn add(&mut self, source: &Occurrence, target: &Occurrence) -> bool {
        let pair = (source.location, target.location);
        if self.list.len() >= MAX_EDGES {
            let is_known = self.pairs.contains(&pair);
            self.dropped += u64::from(!is_known);
            return is_known;
        }
        if self.pairs.insert(pair) {
            self.list.push(Edge {
                source: *source,
                reader: target.thread,
                target: target.location,
            });
        }
        true
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct EdgeLog {
    objects: Vec<Object>,
    /// Indices of `objects`, by address.
    index: HashMap<u64, u32, FxBuildHasher>,
    locations: HashMap<u64, Location, FxBuildHasher>,
    edges: Edges,
    turns: Turns,
}

impl EdgeLog {
    /// Clears the table of objects when it is full. Most objects of such a run no longer exist, so this is better than ignoring all new
    /// ones.
    #[cold]
    fn forget_objects(&mut self) {
        self.edges.dropped += self.objects.len() as u64;
        for location in self.locations.values_mut() {
            location.close(&self.objects);
        }
        self.objects.clear();
        self.index.clear();
        self.turns = Turns::default();
    }

    /// Records an executed operation, and adds the edges to it from earlier operations. `test` is the outcome of the pause before it.
    #[inline(always)]
    pub fn executed(&mut self, at: Occurrence, touch: Touch, test: Test) {
        if self.objects.len() >= MAX_OBJECTS && !self.index.contains_key(&touch.object) {
            self.forget_objects();
        }
        let location = match self.locations.get_mut(&at.location) {
            Some(location) => location,
            None => self.locations.entry(at.location).or_default(),
        };
        let index = match &location.latest {
            Some(latest) if latest.touch.object == touch.object => latest.object,
            latest => {
                // A loop over many objects finds them in the order in which they were added.
                let next = latest.as_ref().map_or(0, |latest| latest.object + 1);
                let is_next = self
                    .objects
                    .get(next)
                    .is_some_and(|object| object.address == touch.object);
                let known = is_next
                    .then_some(next)
                    .or_else(|| Some(*self.index.get(&touch.object)? as usize));
                if known.is_none() && location.added >= DENSE_OBJECTS && test == Test::None && !is_sampled(touch.object)
                {
                    self.edges.dropped += 1;
                    return;
                }
                location.close(&self.objects);
                known.unwrap_or_else(|| {
                    location.added = location.added.saturating_add(1);
                    add_object(&mut self.objects, &mut self.index, touch.object)
                })
            }
        };
        let object = &mut self.objects[index];
        let mut follows = |source: &Option<Occurrence>| {
            if let Some(source) = source
                && source.thread != at.thread
                && location.known_source != Some(source.location)
                && self.edges.add(source, &at)
            {
                location.known_source = Some(source.location);
            }
        };
        if touch.writes {
            object.reads.iter().for_each(&mut follows);
        }
        follows(&object.write);
        let follows_other = object.thread.is_some_and(|last| last != at.thread);
        if follows_other {
            let begun = object.first.take().into_iter().chain([at]);
            begun.for_each(|first| self.turns.add(touch.object, first));
        } else if object.thread.is_none() {
            object.first = Some(at);
        }
        // Threads that have used the object before this one's last operation might have come after that instead.
        let is_exhausted = test == Test::Exhausted && (follows_other || object.changes == 0);
        location.was_exhausted |= test == Test::Exhausted;
        object.record(at, touch.writes);
        location.settle(object);
        let (executions, exhausted, overtaken) =
            (location.latest).map_or((0, 0, 0), |l| (l.executions, l.exhausted, l.overtaken));
        location.latest = Some(Latest {
            at,
            touch,
            object: index,
            changes: object.changes,
            writes: object.writes,
            executions: executions + u64::from(test != Test::Reversed),
            exhausted: exhausted + u64::from(is_exhausted),
            overtaken: overtaken + u64::from(is_exhausted && follows_other),
        });
    }

    /// Notes an operation that can be the target of edges, but no source.
    pub fn follows(&mut self, at: Occurrence, touch: Touch) {
        let Some(object) = self
            .index
            .get(&touch.object)
            .map(|index| &mut self.objects[*index as usize])
        else {
            return;
        };
        let sources = object.reads.iter().filter(|_| touch.writes).chain([&object.write]);
        for source in sources.flatten().filter(|source| source.thread != at.thread) {
            self.edges.add(source, &at);
        }
        object.record(at, touch.writes);
        match touch.writes {
            true => object.write = None,
            false => object.reads[0] = None,
        }
    }

    /// Records that `thread` frees these bytes. Each other thread that has used a shared object there gets an edge to the `free`, unless it
    /// `is_joined`.
    pub fn freed(&mut self, bytes: Range<u64>, thread: ThreadId, is_joined: impl Fn(ThreadId) -> bool) {
        while let Some(turns) = self.turns.take(bytes.clone()) {
            for source in turns.iter().flatten() {
                let free = Occurrence {
                    thread,
                    location: Edge::FREE,
                    ..*source
                };
                if source.thread != thread && !is_joined(source.thread) {
                    self.edges.add(source, &free);
                }
            }
        }
    }

    /// Counts operations that the runtime executed without reporting them, so that their edges are unknown.
    pub fn skipped(&mut self, count: u64) {
        self.edges.dropped += count;
    }

    /// Records that a thread was paused at this location, and that another thread made a conflicting operation first.
    pub fn reversed(&mut self, location: u64) {
        let source = &mut self.locations.entry(location).or_default().source;
        source.occurrences += 1;
        source.reversed += 1;
    }

    /// Moves the recorded edges, and the counts for their source locations, into `observed`.
    pub fn report(self, observed: &mut Observed) {
        let pairs = self.edges.pairs.iter().filter(|pair| pair.1 != Edge::FREE);
        let adjacent: HashSet<u64, FxBuildHasher> = pairs.map(|pair| pair.0).collect();
        let mut edges = self.edges.list;
        for (at, mut location) in self.locations {
            location.close(&self.objects);
            if let Some((source, reader)) = location.witness.filter(|_| !adjacent.contains(&at)) {
                let target = Edge::DISTANT;
                edges.push(Edge { source, reader, target });
            }
            if location.source.occurrences > 0 || location.was_exhausted {
                observed.sources.push(Source {
                    location: at,
                    ..location.source
                });
            }
        }
        observed.sources.sort_unstable_by_key(|source| source.location);
        edges.sort_by_key(|edge| (edge.source.slice, edge.source.point, edge.source.location));
        observed.edges = edges;
        observed.dropped = self.edges.dropped;
    }
}

#[inline(always)]
fn is_sampled(address: u64) -> bool {
    address.wrapping_mul(0x9e37_79b9_7f4a_7c15) <= u64::MAX / SAMPLE_PERIOD
}

#[inline(never)]
fn add_object(objects: &mut Vec<Object>, index: &mut HashMap<u64, u32, FxBuildHasher>, address: u64) -> usize {
    index.insert(address, objects.len() as u32);
    objects.push(Object {
        address,
        ..Object::default()
    });
    objects.len() - 1
}

impl Object {
    #[inline(always)]
    fn record(&mut self, at: Occurrence, writes: bool) {
        self.changes = self
            .changes
            .wrapping_add(u32::from(self.thread.is_some_and(|last| last != at.thread)));
        self.thread = Some(at.thread);
        if writes {
            (self.write, self.reads, self.writes) = (Some(at), [None; READERS], self.writes.wrapping_add(1));
        } else {
            if self.reads[0].is_some_and(|read| read.thread != at.thread) {
                self.reads.copy_within(..READERS - 1, 1);
            }
            self.reads[0] = Some(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tested(count: usize) -> Vec<u64> {
        let (mut log, mut observed) = (EdgeLog::default(), Observed::default());
        // The second thread has made all its operations before the first is paused at locations 1 and 2.
        let operations = [
            (2, 9, Test::None),
            (1, 1, Test::Exhausted),
            (1, 2, Test::Exhausted),
            (0, 8, Test::None),
        ];
        for (thread, location, test) in operations.into_iter().take(count) {
            let at = Occurrence {
                thread: ThreadId(thread),
                point: location,
                location,
                slice: 0,
            };
            let touch = Touch {
                object: 64,
                writes: true,
            };
            log.executed(at, touch, test);
        }
        log.report(&mut observed);
        let tested = observed
            .sources
            .iter()
            .filter(|source| source.reversed + source.forced > 0);
        tested.map(|source| source.location).collect()
    }

    #[test]
    fn a_free_follows_the_first_operation_of_each_last_turn() {
        let (mut log, mut observed) = (EdgeLog::default(), Observed::default());
        // Thread 1 has two turns, thread 2 is joined, and thread 3 frees the first object.
        let operations = [(0, 11), (0, 13), (1, 21), (2, 31), (1, 23), (1, 25), (3, 41)];
        for (object, offset) in [(64, 0), (128, 100)] {
            for (thread, location) in operations {
                let at = Occurrence {
                    thread: ThreadId(thread),
                    point: location + offset,
                    location: location + offset,
                    slice: 0,
                };
                log.executed(at, Touch { object, writes: true }, Test::None);
            }
        }
        log.freed(32..128, ThreadId(3), |thread| thread == ThreadId(2));
        log.report(&mut observed);
        let to_free = observed.edges.iter().filter(|edge| edge.target == Edge::FREE);
        assert_eq!(Vec::from_iter(to_free.map(|edge| edge.source.location)), [11, 23]);
    }

    #[test]
    fn a_pause_that_an_earlier_one_has_made_pointless_tests_no_edge() {
        assert_eq!(tested(3), [1]);
        assert_eq!(tested(4), [1], "the main thread follows");
    }
}
