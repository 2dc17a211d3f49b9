//! The edges (conflicting operations of two threads on one object) that runs have shown, and the run that tests the next one.
//!
//! Edges are counted by the location of their source. Such an edge is tested by pausing a thread there for as long as
//! other threads can run. If one of them reaches the object first, the edge was *reversed*; if not, it is *forced*.
//! A test follows the schedule that showed the edge up to that point, so it reaches the edge however rare that schedule
//! is, and then pauses at later occurrences too. One run carries the tests of all untested edges.
//!
//! A pause counts as a test only if a thread could have come between. Hand-offs are resolved by these tests and not one by one, since an
//! object that moves through a locked queue gives thousands of pairs and a few dozen edges (Sulzmann and Stadtmüller, MPLR 2020).
//!
//! While runs are cheap, each edge then gets a run of its own, since other pauses may have hidden what it breaks. So do [pairs of locations](crate::edge_pairs).
//!
//! A packed test hides the edges that directly follow its first pause, and an edge that matters only once is then tested in vain at a later
//! occurrence. That is typical of a use after free. So an edge to a `free` always gets a run of its own, at the occurrence that showed it.

use crate::edge_class::{EdgeCodeKind, EdgePriorityTraits};
use crate::edge_pairs::EdgePairQueue;
use crate::edge_search::EdgeCoverage;
use crate::effort::MAX_FAILED_RUNS;
use deadheat_model::search::{Observed, Prefix, ScheduleTimeSlice, SyncConflictEdge, ThreadPauseLength};
use deadheat_wire::plan::ProcessName;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// A recorded schedule: for each process of a run, the time slices in which its threads ran.
type RecordedSlices = Arc<[(ProcessName, Vec<ScheduleTimeSlice>)]>;

/// An edge (two conflicting operations of different threads) together with the schedule of the run that showed it.
#[derive(Clone, Debug)]
pub(crate) struct EdgeWitness {
    schedule: RecordedSlices,
    process: ProcessName,
    pub edge: SyncConflictEdge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EdgeTestStatus {
    Untested,
    Forced,
    Reversed,
}

#[derive(Debug)]
struct EdgeTestState {
    status: EdgeTestStatus,
    /// The edge (two conflicting operations) with the schedule that showed it. Kept until a test uses it or the edge counts as tested.
    witness: Option<EdgeWitness>,
    attempts: u32,
}

/// The part of a run's plan that tests edges: it pauses a thread before an operation, so that a conflicting one can come first.
#[derive(Clone, Debug, Default, serde::Serialize)]
pub struct EdgeTest {
    /// For each process, the recorded schedule to follow up to the first pause.
    pub prefixes: Vec<(ProcessName, Prefix)>,
    /// The locations (call stack hashes) at which threads are paused after the recorded prefix, in ascending order.
    pub sources: Vec<u64>,
    /// How long a paused thread waits.
    pub length: ThreadPauseLength,
}

impl EdgeTest {
    /// A test that pauses several threads at random, most often at these locations, and resumes them in random order.
    pub(crate) fn with_ranked_pauses(sources: Vec<u64>) -> EdgeTest {
        EdgeTest {
            prefixes: Vec::new(),
            sources,
            length: ThreadPauseLength::Ranked,
        }
    }
}

/// The edges (conflicting operations of two threads) that runs have shown, with their test status and the queues of pending tests.
#[derive(Debug, Default)]
pub struct EdgeFrontier {
    sources: BTreeMap<u64, EdgeTestState>,
    /// The locations of edges (conflicting operations) with no test under way, oldest first. Some may have been tested meanwhile.
    queue: VecDeque<u64>,
    /// The edges (pairs of conflicting operations) that were only tested together with others, and still wait for a run of their own.
    packed: VecDeque<EdgeWitness>,
    /// The conflicts whose later operation is a `free`, each waiting for its own run. `freed_sources` has the locations of all such.
    before_free: VecDeque<EdgeWitness>,
    freed_sources: BTreeSet<u64>,
    pub(crate) pairs: EdgePairQueue,
    /// The code locations whose edges (conflicts with a later operation of another thread) need no test in this search.
    ignored: BTreeSet<u64>,
    /// The ignored code locations that still get a test run of their own if runs are left. Once a run has shown one, it moves to `spare`.
    sampled: BTreeSet<u64>,
    spare: VecDeque<EdgeWitness>,
    /// The locations whose code has changed, so that their edges (conflicts with another thread) are tested before the others.
    preferred: BTreeSet<u64>,
    /// The source locations whose operations [release a reference](crate::EdgePriorityTraits::is_release).
    releases: BTreeSet<u64>,
    occurrences: u64,
    occurrences_tested: u64,
}

impl EdgeFrontier {
    /// Excludes from testing the edges (pairs of conflicting operations) whose earlier operation is at this location.
    pub fn ignore_location(&mut self, location: u64) {
        self.ignored.insert(location);
    }

    /// Records the class of the code at each location, which decides whether conflicts that start there are ignored or tested first.
    pub fn add_edge_classes(&mut self, classes: &[(u64, EdgePriorityTraits)]) {
        for (location, class) in classes {
            // The end of one thread and the start of another may order a race by accident, and a run that pauses at both still does.
            if matches!(class.origin, EdgeCodeKind::Neutral | EdgeCodeKind::Runtime) && self.ignored.insert(*location) {
                self.sampled
                    .extend((class.origin == EdgeCodeKind::Runtime).then_some(location));
            }
            self.preferred.extend(class.has_changed.then_some(location));
            self.releases.extend(class.is_release.then_some(location));
        }
    }

    /// Records what each process of a run observed during `test`. Returns the number of new edges (pairs of conflicting operations).
    pub fn record_run(&mut self, test: &EdgeTest, processes: &[(ProcessName, &Observed)]) -> usize {
        let schedule = processes
            .iter()
            .map(|(name, observed)| (*name, observed.slices.clone()));
        let schedule: RecordedSlices = schedule.collect();
        let known = self.sources.len();
        let is_ordinary = |edge: &&SyncConflictEdge| edge.target != SyncConflictEdge::TARGET_FREES_OBJECT;
        let edges = processes.iter().flat_map(|(_, observed)| &observed.edges);
        let is_new_order = self.pairs.record_edge_set(edges.filter(is_ordinary));
        for (process, observed) in processes {
            let prefix = test.prefixes.iter().find(|(name, _)| name == process);
            let shared_slices = prefix.map_or(0, |(_, prefix)| prefix.slices.len().saturating_sub(1));
            let witness = |edge: &SyncConflictEdge| EdgeWitness {
                schedule: schedule.clone(),
                process: *process,
                edge: *edge,
            };
            for edge in observed.edges.iter().filter(is_ordinary) {
                self.add_edge(witness(edge), observed);
                if (edge.source.slice as usize) < observed.slices.len() && !self.ignored.contains(&edge.source.location)
                {
                    self.pairs
                        .enqueue_if_new(witness(edge), observed, is_new_order, shared_slices);
                }
            }
            for edge in observed.edges.iter().filter(|edge| !is_ordinary(edge)) {
                let (location, is_recorded) = (
                    edge.source.location,
                    (edge.source.slice as usize) < observed.slices.len(),
                );
                // A thread that gives up a reference has had one.
                let may_be_late = self.sources.contains_key(&location) && !self.releases.contains(&location);
                if is_recorded && may_be_late && self.freed_sources.insert(location) {
                    self.before_free.push_back(witness(edge));
                }
            }
            for source in &observed.sources {
                self.occurrences += source.occurrences;
                self.occurrences_tested += source.reversed + source.forced;
                // A short pause does not show how far the other threads can go, so it is no full test.
                let is_full = test.length != ThreadPauseLength::Shortest || self.is_tested(source.location);
                // A source without occurrences came after all operations of other threads, which an earlier pause had let run.
                let is_last = source.occurrences == 0 && self.releases.contains(&source.location);
                if is_full && (is_last || source.reversed > 0) {
                    self.mark_tested(source.location, EdgeTestStatus::Reversed);
                } else if source.forced > 0 {
                    self.mark_tested(source.location, EdgeTestStatus::Forced);
                }
            }
        }
        let first = test.prefixes.iter().find_map(|(_, prefix)| prefix.reverse);
        if let Some(edge) = first.filter(|_| test.length == ThreadPauseLength::Longest) {
            match processes.iter().any(|(_, observed)| observed.reached) {
                true => self.mark_tested(edge.source.location, EdgeTestStatus::Forced),
                false => self.queue.push_back(edge.source.location),
            }
        }
        self.sources.len() - known
    }

    fn add_edge(&mut self, witness: EdgeWitness, observed: &Observed) {
        let location = witness.edge.source.location;
        let recorded = (witness.edge.source.slice as usize) < observed.slices.len();
        if self.ignored.contains(&location) {
            self.spare
                .extend((recorded && self.sampled.remove(&location)).then_some(witness));
            return;
        }
        let source = self.sources.entry(location).or_insert_with(|| {
            match self.preferred.contains(&location) {
                true => self.queue.push_front(location),
                false => self.queue.push_back(location),
            }
            EdgeTestState {
                status: EdgeTestStatus::Untested,
                witness: None,
                attempts: 0,
            }
        });
        if recorded && source.status == EdgeTestStatus::Untested && source.witness.is_none() {
            source.witness = Some(witness);
        }
    }

    fn mark_tested(&mut self, location: u64, status: EdgeTestStatus) {
        if let Some(source) = self.sources.get_mut(&location) {
            source.status = source.status.max(status);
            match source.witness.take() {
                Some(witness) if self.preferred.contains(&location) => self.packed.push_front(witness),
                witness => self.packed.extend(witness),
            }
        }
    }

    fn is_tested(&self, location: u64) -> bool {
        (self.sources.get(&location)).is_some_and(|source| source.status != EdgeTestStatus::Untested)
    }

    fn needs_test(&self, location: u64) -> bool {
        let source = self.sources.get(&location);
        source.is_some_and(|source| source.status == EdgeTestStatus::Untested && source.attempts < MAX_FAILED_RUNS)
    }

    /// The number of edges (pairs of conflicting operations) that are still untested and have test attempts left.
    pub fn pending_count(&self) -> usize {
        self.queue.iter().filter(|location| self.needs_test(**location)).count()
    }

    /// Whether some edge (two conflicting operations) or pair of locations waits for a run that tests it alone.
    pub fn has_single_edge_tests(&self) -> bool {
        !self.packed.is_empty() || !self.spare.is_empty() || !self.pairs.is_empty()
    }

    /// Replays the run that showed the oldest untested edge (two conflicting operations), and then pauses at all untested edges.
    pub fn next_multi_edge_test(&mut self) -> Option<EdgeTest> {
        let location = loop {
            let location = self.queue.pop_front()?;
            if self.needs_test(location) {
                break location;
            }
        };
        let source = self.sources.get_mut(&location)?;
        source.attempts += 1;
        let witness = source.witness.take();
        if witness.is_none() {
            self.queue.push_back(location);
        }
        let prefixes = witness.as_ref().map(EdgeWitness::replay_prefixes).unwrap_or_default();
        let sources = Vec::from_iter(self.untested_edges());
        self.packed.extend(witness.filter(|_| sources.len() > 1));
        Some(EdgeTest {
            prefixes,
            sources,
            length: ThreadPauseLength::Longest,
        })
    }

    /// A test that pauses several threads at random, most often at conflicts not yet tested, and resumes them in random order.
    pub fn ranked_pause_test(&self) -> EdgeTest {
        EdgeTest::with_ranked_pauses(self.untested_edges().collect())
    }

    /// Takes the next edge (two conflicting operations) that has had no run of its own, and returns a test that pauses only there.
    pub fn next_single_test(&mut self) -> Option<EdgeTest> {
        let witness = self.packed.pop_front().or_else(|| self.spare.pop_front())?;
        Some(witness.single_edge_test())
    }

    /// The test of the next pair of conflicting locations, which pauses a thread only until the later operation has executed.
    pub fn next_pair_test(&mut self) -> Option<EdgeTest> {
        self.pairs.pop_next_test()
    }

    /// Whether an edge (two conflicting operations) whose later operation is a `free` waits for a run that tests it alone.
    pub fn has_edges_ending_in_free(&self) -> bool {
        !self.before_free.is_empty()
    }

    /// Takes the next edge (two conflicting operations) whose later operation is a `free`, and returns a test that pauses only there.
    pub fn next_free_edge_test(&mut self) -> Option<EdgeTest> {
        Some(self.before_free.pop_front()?.single_edge_test())
    }

    /// The location of the earlier operation of every known edge (pair of conflicting operations), in ascending order.
    pub fn edge_locations(&self) -> impl Iterator<Item = u64> {
        self.sources.keys().copied()
    }

    /// The sorted locations of the edges (conflicting operations) that no run has reversed or shown to have a forced order.
    pub fn untested_edges(&self) -> impl Iterator<Item = u64> {
        self.edges_with_status(|status| status == EdgeTestStatus::Untested)
    }

    /// The sorted locations of the edges (conflicting operations) that a run has reversed or shown to have a forced order.
    pub fn tested_edges(&self) -> impl Iterator<Item = u64> {
        self.edges_with_status(|status| status != EdgeTestStatus::Untested)
    }

    /// The sorted locations of the edges (pairs of conflicting operations) that a run has made happen in the opposite order.
    pub fn reversed_edges(&self) -> impl Iterator<Item = u64> {
        self.edges_with_status(|status| status == EdgeTestStatus::Reversed)
    }

    fn edges_with_status(&self, wanted: impl Fn(EdgeTestStatus) -> bool) -> impl Iterator<Item = u64> {
        let sources = self.sources.iter().filter(move |(_, source)| wanted(source.status));
        sources.map(|(location, _)| *location)
    }

    /// For the report: how many edges (pairs of conflicting operations) were seen, reversed, or shown to have a forced order.
    pub fn coverage(&self) -> EdgeCoverage {
        let count = |status| self.edges_with_status(|found| found == status).count() as u32;
        EdgeCoverage {
            edges: self.sources.len() as u32,
            reversed: count(EdgeTestStatus::Reversed),
            forced: count(EdgeTestStatus::Forced),
            occurrences: self.occurrences,
            occurrences_tested: self.occurrences_tested,
            ..EdgeCoverage::default()
        }
    }
}

impl EdgeWitness {
    /// A test that replays the schedule which showed this edge (two conflicting operations), and pauses only before the earlier one.
    fn single_edge_test(&self) -> EdgeTest {
        EdgeTest {
            prefixes: self.replay_prefixes(),
            sources: vec![self.edge.source.location],
            length: ThreadPauseLength::Longest,
        }
    }

    /// Each process's recorded schedule, cut at the earlier of the two conflicting operations. Other processes keep theirs in full.
    pub fn replay_prefixes(&self) -> Vec<(ProcessName, Prefix)> {
        let prefix = |(process, slices): &(ProcessName, Vec<ScheduleTimeSlice>)| {
            let reverse = (*process == self.process).then_some(self.edge);
            let length = reverse.map_or(slices.len(), |edge| edge.source.slice as usize + 1);
            let slices = slices.iter().take(length).copied().collect();
            (*process, Prefix { slices, reverse })
        };
        self.schedule.iter().map(prefix).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use deadheat_model::ThreadId;
    use deadheat_model::search::{self, SyncOperationInstance, TimeSliceEndReason};

    #[test]
    fn an_edge_to_a_free_gets_one_run_of_its_own_although_it_is_tested() {
        let (thread, (acquire, release)) = (ThreadId(0), (11, 13));
        let edge = |(location, target)| SyncConflictEdge {
            source: SyncOperationInstance {
                thread,
                point: location,
                location,
                slice: 0,
            },
            reader: ThreadId(1),
            target,
        };
        let reversed = |location| search::ConflictEdgeSourceStats {
            location,
            occurrences: 1,
            reversed: 1,
            forced: 0,
        };
        let edges = [
            (acquire, 21),
            (release, 21),
            (acquire, SyncConflictEdge::TARGET_FREES_OBJECT),
            (release, SyncConflictEdge::TARGET_FREES_OBJECT),
        ];
        let observed = Observed {
            slices: vec![ScheduleTimeSlice {
                thread,
                until: 100,
                end: TimeSliceEndReason::Blocked,
            }],
            edges: edges.map(edge).into(),
            sources: [acquire, release].map(reversed).into(),
            ..Observed::default()
        };
        let mut frontier = EdgeFrontier::default();
        frontier.releases.insert(release);
        frontier.record_run(&EdgeTest::default(), &[(ProcessName::default(), &observed)]);
        assert_eq!(frontier.pending_count(), 0);
        let test = frontier.next_free_edge_test().unwrap();
        assert_eq!(test.sources, [acquire]);
        assert_eq!(
            test.prefixes[0].1.reverse,
            Some(edge((acquire, SyncConflictEdge::TARGET_FREES_OBJECT)))
        );
        frontier.record_run(&test, &[(ProcessName::default(), &observed)]);
        assert!(!frontier.has_edges_ending_in_free());
    }
}
