//! The edges of one run: for each object, the operation that directly precedes a conflicting one of another thread.
//!
//! A write follows the last write and the reads since; a read follows the last write. Each pair of locations is kept
//! once, with its first occurrence.

use alloc::vec::Vec;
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

#[derive(Clone, Copy, Debug)]
struct Executed {
    at: Occurrence,
    test: Test,
    /// Already counted as an occurrence of its location.
    counted: bool,
}

#[derive(Clone, Debug, Default)]
struct Object {
    write: Option<Executed>,
    reads: [Option<Executed>; READERS],
}

#[derive(Clone, Debug, Default)]
pub(super) struct EdgeLog {
    objects: HashMap<u64, Object, FxBuildHasher>,
    pairs: HashSet<(u64, u64), FxBuildHasher>,
    edges: Vec<Edge>,
    sources: HashMap<u64, Source, FxBuildHasher>,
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
        let object = self.objects.entry(touch.object).or_default();
        let reads = if touch.writes { &mut object.reads[..] } else { &mut [] };
        let earlier = reads.iter_mut().chain([&mut object.write]).flatten();
        for earlier in earlier.filter(|earlier| earlier.at.thread != at.thread) {
            let source = self.sources.entry(earlier.at.location).or_default();
            if !core::mem::replace(&mut earlier.counted, true) {
                source.occurrences += 1;
                source.forced += u64::from(earlier.test == Test::Exhausted);
            }
            if self.edges.len() >= MAX_EDGES {
                self.dropped += u64::from(!self.pairs.contains(&(earlier.at.location, at.location)));
            } else if self.pairs.insert((earlier.at.location, at.location)) {
                self.edges.push(Edge {
                    source: earlier.at,
                    reader: at.thread,
                    target: at.location,
                });
            }
        }
        let now = Some(Executed {
            at,
            test,
            counted: test == Test::Reversed,
        });
        if touch.writes {
            (object.write, object.reads) = (now, [None; READERS]);
        } else {
            if object.reads[0].is_some_and(|read| read.at.thread != at.thread) {
                object.reads.rotate_right(1);
            }
            object.reads[0] = now;
        }
    }

    /// The operation at this location was overtaken during a pause.
    pub fn reversed(&mut self, location: u64) {
        let source = self.sources.entry(location).or_default();
        source.occurrences += 1;
        source.reversed += 1;
    }

    /// Moves the results into `observed`.
    pub fn report(self, observed: &mut Observed) {
        let sources = self.sources.into_iter();
        observed.sources = sources
            .map(|(location, source)| Source { location, ..source })
            .collect();
        observed.sources.sort_unstable_by_key(|source| source.location);
        observed.edges = self.edges;
        observed.dropped = self.dropped;
    }
}
