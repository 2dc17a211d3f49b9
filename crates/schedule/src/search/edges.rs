//! Records the edges of one run: the pairs of conflicting operations of different threads on one object.
//!
//! An operation is the source of an edge if another thread later makes a conflicting operation on the same object.
//! Sources are counted by location. Where the two operations are adjacent (a write follows the last write and the reads
//! since; a read follows the last write), the pair of locations is recorded too, once, with its first occurrence.
//!
//! A location that has added many objects to the log adds only a sample of further ones, chosen by address. Its operations on
//! objects that other locations have added are all seen.

use super::turns::FirstAccessesAfterThreadChange;
use alloc::vec::Vec;
use core::ops::Range;
use deadheat_model::search::{ConflictEdgeSourceStats, Observed, SyncConflictEdge, SyncOperationInstance};
use deadheat_model::{ObjectKind, Operation, ThreadId};
use hashbrown::{HashMap, HashSet};
use rustc_hash::FxBuildHasher;

const MAX_RECORDED_EDGES: usize = 1 << 16;
const MAX_TRACKED_OBJECTS: usize = 1 << 21;
/// The number of distinct objects that one code location adds to the table of tracked objects without sampling. After that, it adds only
/// one in `OBJECT_SAMPLING_PERIOD`.
const OBJECTS_BEFORE_SAMPLING: u32 = 1024;
const OBJECT_SAMPLING_PERIOD: u64 = 64;
/// The number of threads whose last read of an object is kept.
const MAX_READERS_PER_OBJECT: usize = 2;

/// The object that an operation accesses, and whether the access counts as a write.
#[derive(Clone, Copy, Debug)]
pub struct Touch {
    /// The address of the accessed object.
    pub object: u64,
    /// Whether the operation counts as a write, and so conflicts with other threads' reads as well as their writes.
    pub writes: bool,
}

impl Touch {
    /// The object that an operation accesses. An unlock has none, since the lock operations alone determine the order of critical sections.
    #[inline(always)]
    pub fn of_operation(operation: &Operation) -> Option<Touch> {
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

    pub(super) fn conflicts_with(self, other: Touch) -> bool {
        self.object == other.object && (self.writes || other.writes)
    }
}

/// The outcome of pausing a thread before an operation in order to let another thread access the object first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PauseOutcome {
    /// The thread was not paused, or the pause was cut short.
    None,
    /// Another thread made a conflicting operation on the object while this one was paused, so their order was reversed.
    Reversed,
    /// No other thread operated on the object during the pause, although all of them ran as far as they could.
    Exhausted,
}

#[derive(Clone, Debug, Default)]
struct ObjectAccessHistory {
    address: u64,
    write: Option<SyncOperationInstance>,
    reads: [Option<SyncOperationInstance>; MAX_READERS_PER_OBJECT],
    /// The first operation on the object. It is kept until a second thread uses the object.
    first: Option<SyncOperationInstance>,
    /// The thread that made the last operation on the object.
    thread: Option<ThreadId>,
    /// The number of operations on the object that were made by a different thread than the previous one.
    thread_changes: u32,
    writes: u32,
}

/// The latest operations of one code location on one object, kept until it is known whether a conflicting one of another thread follows.
#[derive(Clone, Copy, Debug)]
struct LatestAccessesAtLocation {
    at: SyncOperationInstance,
    access: Touch,
    /// The index of the accessed object in `ConflictEdgeRecorder::objects`.
    object: usize,
    /// The object's `thread_changes` counter after the last of these operations. `writes` is the corresponding copy of its `writes` counter.
    thread_changes: u32,
    writes: u32,
    /// The number of these latest operations that no other thread overtook during a pause. `exhausted` counts those before which the thread
    /// was paused in vain, until no other thread could go on.
    executions: u64,
    exhausted: u64,
    /// The number of operations that came after a pause in vain (see `exhausted`), and directly followed another thread's operation on the
    /// object.
    overtaken: u64,
}

impl LatestAccessesAtLocation {
    #[inline(always)]
    fn has_later_conflict_on(&self, object: &ObjectAccessHistory) -> bool {
        object.thread_changes != self.thread_changes && (self.access.writes || object.writes != self.writes)
    }
}

#[derive(Clone, Debug, Default)]
struct CodeLocationEdgeState {
    source: ConflictEdgeSourceStats,
    latest: Option<LatestAccessesAtLocation>,
    /// An operation at this location that a conflicting operation of another thread followed, and that other thread.
    witness: Option<(SyncOperationInstance, ThreadId)>,
    /// The code location of the first operation of the edge (pair of conflicting operations) that most recently ended at this location and
    /// is in the list of edges. It saves looking that edge up again.
    last_listed_source: Option<u64>,
    /// The number of objects that this code location has added to the table of tracked objects.
    objects_added: u32,
    /// Whether a thread was paused at this location until no other thread could go on.
    was_exhausted: bool,
}

impl CodeLocationEdgeState {
    /// If another thread has since made a conflicting operation on `object`, counts this location's latest operations as edge sources, the
    /// first halves of conflicting pairs.
    #[inline(always)]
    fn count_conflicting_accesses(&mut self, object: &ObjectAccessHistory) {
        if let Some(latest) = self.latest.take_if(|latest| latest.has_later_conflict_on(object)) {
            self.source.occurrences += latest.executions;
            self.source.forced += latest.exhausted;
            self.witness = self.witness.or(object.thread.map(|reader| (latest.at, reader)));
        }
    }

    /// Finishes counting this code location's latest operations, because the location will make no further one on their object.
    ///
    /// If no other thread's conflicting operation followed them, those that ran directly after another thread's operation, at the end of a
    /// pause in which no other thread could go on, count as reversed. Those that ran after the thread's own operation do not, since nothing
    /// has come between the two yet.
    #[inline(always)]
    fn finalize_latest_accesses(&mut self, objects: &[ObjectAccessHistory]) {
        if let Some(object) = self.latest.as_ref().and_then(|latest| objects.get(latest.object)) {
            self.count_conflicting_accesses(object);
            let last = self.latest.map_or(0, |latest| latest.overtaken);
            self.source.occurrences += last;
            self.source.reversed += last;
        }
        self.latest = None;
    }
}

/// The edges (pairs of conflicting operations of different threads) of a run. Each pair of code locations is stored once, with its first
/// occurrence.
#[derive(Clone, Debug, Default)]
struct DeduplicatedEdges {
    pairs: HashSet<(u64, u64), FxBuildHasher>,
    list: Vec<SyncConflictEdge>,
    dropped: u64,
}

impl DeduplicatedEdges {
    /// Adds the edge between two conflicting operations, unless their pair of locations is already stored or the list is full. Returns
    /// whether the edge is in the list afterwards.
    #[inline(never)]
    fn insert_edge(&mut self, source: &SyncOperationInstance, target: &SyncOperationInstance) -> bool {
        let pair = (source.location, target.location);
        if self.list.len() >= MAX_RECORDED_EDGES {
            let is_known = self.pairs.contains(&pair);
            self.dropped += u64::from(!is_known);
            return is_known;
        }
        if self.pairs.insert(pair) {
            self.list.push(SyncConflictEdge {
                source: *source,
                reader: target.thread,
                target: target.location,
            });
        }
        true
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct ConflictEdgeRecorder {
    objects: Vec<ObjectAccessHistory>,
    /// Indices of `objects`, by address.
    index: HashMap<u64, u32, FxBuildHasher>,
    locations: HashMap<u64, CodeLocationEdgeState, FxBuildHasher>,
    edges: DeduplicatedEdges,
    access_streaks: FirstAccessesAfterThreadChange,
}

impl ConflictEdgeRecorder {
    /// Clears the table of objects when it is full. Most objects of such a run no longer exist, so this is better than ignoring all new
    /// ones.
    #[cold]
    fn clear_object_table(&mut self) {
        self.edges.dropped += self.objects.len() as u64;
        for location in self.locations.values_mut() {
            location.finalize_latest_accesses(&self.objects);
        }
        self.objects.clear();
        self.index.clear();
        self.access_streaks = FirstAccessesAfterThreadChange::default();
    }

    /// Records an executed operation, and adds an edge to it from the preceding conflicting operations of other threads. `test` is the
    /// outcome of the pause before it.
    #[inline(always)]
    pub fn record_operation(&mut self, at: SyncOperationInstance, touch: Touch, test: PauseOutcome) {
        if self.objects.len() >= MAX_TRACKED_OBJECTS && !self.index.contains_key(&touch.object) {
            self.clear_object_table();
        }
        let location = match self.locations.get_mut(&at.location) {
            Some(location) => location,
            None => self.locations.entry(at.location).or_default(),
        };
        let index = match &location.latest {
            Some(latest) if latest.access.object == touch.object => latest.object,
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
                if known.is_none()
                    && location.objects_added >= OBJECTS_BEFORE_SAMPLING
                    && test == PauseOutcome::None
                    && !is_address_in_sample(touch.object)
                {
                    self.edges.dropped += 1;
                    return;
                }
                location.finalize_latest_accesses(&self.objects);
                known.unwrap_or_else(|| {
                    location.objects_added = location.objects_added.saturating_add(1);
                    start_tracking_object(&mut self.objects, &mut self.index, touch.object)
                })
            }
        };
        let object = &mut self.objects[index];
        let mut follows = |source: &Option<SyncOperationInstance>| {
            if let Some(source) = source
                && source.thread != at.thread
                && location.last_listed_source != Some(source.location)
                && self.edges.insert_edge(source, &at)
            {
                location.last_listed_source = Some(source.location);
            }
        };
        if touch.writes {
            object.reads.iter().for_each(&mut follows);
        }
        follows(&object.write);
        let follows_other = object.thread.is_some_and(|last| last != at.thread);
        if follows_other {
            let begun = object.first.take().into_iter().chain([at]);
            begun.for_each(|first| {
                self.access_streaks
                    .record_access_after_thread_change(touch.object, first)
            });
        } else if object.thread.is_none() {
            object.first = Some(at);
        }
        // Threads that have used the object before this one's last operation might have come after that instead.
        let is_exhausted = test == PauseOutcome::Exhausted && (follows_other || object.thread_changes == 0);
        location.was_exhausted |= test == PauseOutcome::Exhausted;
        object.record_access(at, touch.writes);
        location.count_conflicting_accesses(object);
        let (executions, exhausted, overtaken) =
            (location.latest).map_or((0, 0, 0), |l| (l.executions, l.exhausted, l.overtaken));
        location.latest = Some(LatestAccessesAtLocation {
            at,
            access: touch,
            object: index,
            thread_changes: object.thread_changes,
            writes: object.writes,
            executions: executions + u64::from(test != PauseOutcome::Reversed),
            exhausted: exhausted + u64::from(is_exhausted),
            overtaken: overtaken + u64::from(is_exhausted && follows_other),
        });
    }

    /// Records an operation that can be the second of a pair of conflicting operations (an edge's target), but never the first (its
    /// source).
    pub fn record_as_edge_target_only(&mut self, at: SyncOperationInstance, touch: Touch) {
        let Some(object) = self
            .index
            .get(&touch.object)
            .map(|index| &mut self.objects[*index as usize])
        else {
            return;
        };
        let sources = object.reads.iter().filter(|_| touch.writes).chain([&object.write]);
        for source in sources.flatten().filter(|source| source.thread != at.thread) {
            self.edges.insert_edge(source, &at);
        }
        object.record_access(at, touch.writes);
        match touch.writes {
            true => object.write = None,
            false => object.reads[0] = None,
        }
    }

    /// Records that `thread` frees these bytes. For each other thread that has used a shared object there, adds an edge (a conflict whose
    /// order a later run can reverse) from that use to the `free`, unless the thread `is_joined`.
    pub fn record_free(&mut self, bytes: Range<u64>, thread: ThreadId, is_joined: impl Fn(ThreadId) -> bool) {
        while let Some(turns) = self.access_streaks.remove_one_object_in_range(bytes.clone()) {
            for source in turns.iter().flatten() {
                let free = SyncOperationInstance {
                    thread,
                    location: SyncConflictEdge::TARGET_FREES_OBJECT,
                    ..*source
                };
                if source.thread != thread && !is_joined(source.thread) {
                    self.edges.insert_edge(source, &free);
                }
            }
        }
    }

    /// Counts operations that the runtime executed without reporting them, so that their conflicts with other threads are unknown.
    pub fn count_unreported_operations(&mut self, count: u64) {
        self.edges.dropped += count;
    }

    /// Records that a thread was paused at this location, and that another thread made a conflicting operation first.
    pub fn record_order_reversal(&mut self, location: u64) {
        let source = &mut self.locations.entry(location).or_default().source;
        source.occurrences += 1;
        source.reversed += 1;
    }

    /// Moves the recorded edges (pairs of conflicting operations) into `observed`, together with the counts for each code location at which
    /// edges begin.
    pub fn move_results_into(self, observed: &mut Observed) {
        let pairs = self
            .edges
            .pairs
            .iter()
            .filter(|pair| pair.1 != SyncConflictEdge::TARGET_FREES_OBJECT);
        let adjacent: HashSet<u64, FxBuildHasher> = pairs.map(|pair| pair.0).collect();
        let mut edges = self.edges.list;
        for (at, mut location) in self.locations {
            location.finalize_latest_accesses(&self.objects);
            if let Some((source, reader)) = location.witness.filter(|_| !adjacent.contains(&at)) {
                let target = SyncConflictEdge::TARGET_AFTER_MORE_SOURCE_OPS;
                edges.push(SyncConflictEdge { source, reader, target });
            }
            if location.source.occurrences > 0 || location.was_exhausted {
                observed.sources.push(ConflictEdgeSourceStats {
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
fn is_address_in_sample(address: u64) -> bool {
    address.wrapping_mul(0x9e37_79b9_7f4a_7c15) <= u64::MAX / OBJECT_SAMPLING_PERIOD
}

#[inline(never)]
fn start_tracking_object(
    objects: &mut Vec<ObjectAccessHistory>,
    index: &mut HashMap<u64, u32, FxBuildHasher>,
    address: u64,
) -> usize {
    index.insert(address, objects.len() as u32);
    objects.push(ObjectAccessHistory {
        address,
        ..ObjectAccessHistory::default()
    });
    objects.len() - 1
}

impl ObjectAccessHistory {
    #[inline(always)]
    fn record_access(&mut self, at: SyncOperationInstance, writes: bool) {
        self.thread_changes = self
            .thread_changes
            .wrapping_add(u32::from(self.thread.is_some_and(|last| last != at.thread)));
        self.thread = Some(at.thread);
        if writes {
            (self.write, self.reads, self.writes) =
                (Some(at), [None; MAX_READERS_PER_OBJECT], self.writes.wrapping_add(1));
        } else {
            if self.reads[0].is_some_and(|read| read.thread != at.thread) {
                self.reads.copy_within(..MAX_READERS_PER_OBJECT - 1, 1);
            }
            self.reads[0] = Some(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tested(count: usize) -> Vec<u64> {
        let (mut log, mut observed) = (ConflictEdgeRecorder::default(), Observed::default());
        // The second thread has made all its operations before the first is paused at locations 1 and 2.
        let operations = [
            (2, 9, PauseOutcome::None),
            (1, 1, PauseOutcome::Exhausted),
            (1, 2, PauseOutcome::Exhausted),
            (0, 8, PauseOutcome::None),
        ];
        for (thread, location, test) in operations.into_iter().take(count) {
            let at = SyncOperationInstance {
                thread: ThreadId(thread),
                point: location,
                location,
                slice: 0,
            };
            let touch = Touch {
                object: 64,
                writes: true,
            };
            log.record_operation(at, touch, test);
        }
        log.move_results_into(&mut observed);
        let tested = observed
            .sources
            .iter()
            .filter(|source| source.reversed + source.forced > 0);
        tested.map(|source| source.location).collect()
    }

    #[test]
    fn a_free_follows_the_first_operation_of_each_last_turn() {
        let (mut log, mut observed) = (ConflictEdgeRecorder::default(), Observed::default());
        // Thread 1 has two turns, thread 2 is joined, and thread 3 frees the first object.
        let operations = [(0, 11), (0, 13), (1, 21), (2, 31), (1, 23), (1, 25), (3, 41)];
        for (object, offset) in [(64, 0), (128, 100)] {
            for (thread, location) in operations {
                let at = SyncOperationInstance {
                    thread: ThreadId(thread),
                    point: location + offset,
                    location: location + offset,
                    slice: 0,
                };
                log.record_operation(at, Touch { object, writes: true }, PauseOutcome::None);
            }
        }
        log.record_free(32..128, ThreadId(3), |thread| thread == ThreadId(2));
        log.move_results_into(&mut observed);
        let to_free = observed
            .edges
            .iter()
            .filter(|edge| edge.target == SyncConflictEdge::TARGET_FREES_OBJECT);
        assert_eq!(Vec::from_iter(to_free.map(|edge| edge.source.location)), [11, 23]);
    }

    #[test]
    fn a_pause_that_an_earlier_one_has_made_pointless_tests_no_edge() {
        assert_eq!(tested(3), [1]);
        assert_eq!(tested(4), [1], "the main thread follows");
    }
}
