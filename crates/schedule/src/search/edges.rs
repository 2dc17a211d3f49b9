//! The edges of one run.
//!
//! An operation is the source of an edge if another thread later makes a conflicting operation on the same object.
//! Sources are counted by location. Where the two operations are adjacent (a write follows the last write and the reads
//! since; a read follows the last write), the pair of locations is recorded too, once, with its first occurrence.

use alloc::vec::Vec;
use deadheat_model::ThreadId;
use deadheat_model::search::{Edge, Observed, Occurrence, Source};
use hashbrown::{HashMap, HashSet};
use rustc_hash::FxBuildHasher;

const MAX_EDGES: usize = 1 << 16;
const MAX_OBJECTS: usize = 1 << 21;
/// Threads whose last read of an object is kept.
const READERS: usize = 2;

/// What an operation does to which object.
#[derive(Clone, Copy, Debug)]
pub(super) struct Touch {
    pub object: u64,
    pub writes: bool,
}

impl Touch {
    pub fn conflicts(self, other: Touch) -> bool {
        self.object == other.object && (self.writes || other.writes)
    }
}

/// How the pause before an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Test {
    /// There was none, or it was cut short.
    None,
    /// Another thread operated on the object first.
    Reversed,
    /// No other thread did, although all ran as far as they could.
    Exhausted,
}

#[derive(Clone, Debug, Default)]
struct Object {
    write: Option<Occurrence>,
    reads: [Option<Occurrence>; READERS],
    /// The thread of the last operation.
    thread: Option<ThreadId>,
    /// Operations whose thread differs from that of the one before.
    changes: u32,
    writes: u32,
}

/// The latest executions at a location, while it is not known whether another thread follows them.
#[derive(Clone, Copy, Debug)]
struct Latest {
    at: Occurrence,
    touch: Touch,
    /// The object's counters after the last of them.
    changes: u32,
    writes: u32,
    /// Those that were not reversed, and those of them whose pause was exhausted.
    executions: u64,
    exhausted: u64,
}

impl Latest {
    fn is_followed_at(&self, object: &Object) -> bool {
        object.changes != self.changes && (self.touch.writes || object.writes != self.writes)
    }
}

#[derive(Clone, Debug, Default)]
struct Location {
    source: Source,
    latest: Option<Latest>,
    /// An occurrence that another thread followed, and a thread that did.
    witness: Option<(Occurrence, ThreadId)>,
}

impl Location {
    /// Counts the latest executions if another thread has followed them.
    fn settle(&mut self, object: &Object) {
        if let Some(latest) = self.latest.take_if(|latest| latest.is_followed_at(object)) {
            self.source.occurrences += latest.executions;
            self.source.forced += latest.exhausted;
            self.witness = self.witness.or(object.thread.map(|reader| (latest.at, reader)));
        }
    }

    /// No later execution is on the object of the latest ones. If other threads used that object before and none
    /// follows, the pauses have put this location last.
    fn close(&mut self, objects: &HashMap<u64, Object, FxBuildHasher>) {
        if let Some(object) = self.latest.and_then(|latest| objects.get(&latest.touch.object)) {
            self.settle(object);
            let last = self
                .latest
                .filter(|_| object.changes > 0)
                .map_or(0, |latest| latest.exhausted);
            self.source.occurrences += last;
            self.source.reversed += last;
        }
        self.latest = None;
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct EdgeLog {
    objects: HashMap<u64, Object, FxBuildHasher>,
    locations: HashMap<u64, Location, FxBuildHasher>,
    pairs: HashSet<(u64, u64), FxBuildHasher>,
    edges: Vec<Edge>,
    dropped: u64,
}

impl EdgeLog {
    /// A thread executes an operation.
    #[inline]
    pub fn executed(&mut self, at: Occurrence, touch: Touch, test: Test) {
        if self.objects.len() >= MAX_OBJECTS && !self.objects.contains_key(&touch.object) {
            // Most objects of such a run are gone, so start again instead of ignoring all new ones.
            self.dropped += self.objects.len() as u64;
            self.objects.clear();
        }
        let location = self.locations.entry(at.location).or_default();
        if location
            .latest
            .is_some_and(|latest| latest.touch.object != touch.object)
        {
            location.close(&self.objects);
        }
        let object = self.objects.entry(touch.object).or_default();
        let reads = if touch.writes { &object.reads[..] } else { &[] };
        for source in reads.iter().chain([&object.write]).flatten() {
            let pair = (source.location, at.location);
            if source.thread == at.thread {
            } else if self.edges.len() >= MAX_EDGES {
                self.dropped += u64::from(!self.pairs.contains(&pair));
            } else if self.pairs.insert(pair) {
                self.edges.push(Edge {
                    source: *source,
                    reader: at.thread,
                    target: at.location,
                });
            }
        }
        object.record(at, touch.writes);
        location.settle(object);
        let (executions, exhausted) = location.latest.map_or((0, 0), |l| (l.executions, l.exhausted));
        location.latest = Some(Latest {
            at,
            touch,
            changes: object.changes,
            writes: object.writes,
            executions: executions + u64::from(test != Test::Reversed),
            exhausted: exhausted + u64::from(test == Test::Exhausted),
        });
    }

    /// The operation at this location was overtaken during a pause.
    pub fn reversed(&mut self, location: u64) {
        let source = &mut self.locations.entry(location).or_default().source;
        source.occurrences += 1;
        source.reversed += 1;
    }

    /// Moves the results into `observed`.
    pub fn report(mut self, observed: &mut Observed) {
        let adjacent: HashSet<u64, FxBuildHasher> = self.pairs.iter().map(|pair| pair.0).collect();
        for (at, mut location) in self.locations {
            location.close(&self.objects);
            if let Some((source, reader)) = location.witness.filter(|_| !adjacent.contains(&at)) {
                let target = Edge::DISTANT;
                self.edges.push(Edge { source, reader, target });
            }
            if location.source.occurrences > 0 {
                observed.sources.push(Source {
                    location: at,
                    ..location.source
                });
            }
        }
        observed.sources.sort_unstable_by_key(|source| source.location);
        self.edges
            .sort_by_key(|edge| (edge.source.slice, edge.source.point, edge.source.location));
        observed.edges = self.edges;
        observed.dropped = self.dropped;
    }
}

impl Object {
    #[inline]
    fn record(&mut self, at: Occurrence, writes: bool) {
        self.changes = self
            .changes
            .wrapping_add(u32::from(self.thread.is_some_and(|last| last != at.thread)));
        self.thread = Some(at.thread);
        if writes {
            (self.write, self.reads, self.writes) = (Some(at), [None; READERS], self.writes.wrapping_add(1));
        } else {
            if self.reads[0].is_some_and(|read| read.thread != at.thread) {
                self.reads.rotate_right(1);
            }
            self.reads[0] = Some(at);
        }
    }
}
