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

use crate::edge_class::{EdgeClass, Origin};
use crate::edge_pairs::EdgePairs;
use crate::edge_search::EdgeCounts;
use crate::effort::ATTEMPTS;
use deadheat_model::search::{Edge, Observed, PauseLength, Prefix, Slice};
use deadheat_wire::plan::ProcessName;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The time slices of each process of a run.
type Schedule = Arc<[(ProcessName, Vec<Slice>)]>;

/// An edge (two conflicting operations of different threads) together with the schedule of the run that showed it.
#[derive(Clone, Debug)]
pub(crate) struct Witness {
    schedule: Schedule,
    process: ProcessName,
    pub edge: Edge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Status {
    Untested,
    Forced,
    Reversed,
}

#[derive(Debug)]
struct Source {
    status: Status,
    /// The run that showed the edge, kept until a test uses it or the edge is resolved.
    witness: Option<Witness>,
    attempts: u32,
}

/// The part of a run's plan that tests edges: it pauses a thread before an operation, so that a conflicting one can come first.
#[derive(Clone, Debug, Default, serde::Serialize)]
pub struct Test {
    /// For each process, the recorded schedule to follow up to the first pause.
    pub prefixes: Vec<(ProcessName, Prefix)>,
    /// The locations (call stack hashes) at which threads are paused after the recorded prefix, in ascending order.
    pub sources: Vec<u64>,
    /// How long a paused thread waits.
    pub length: PauseLength,
}

impl Test {
    /// A test that pauses several threads at random, most often at these locations, and resumes them in random order.
    pub(crate) fn ranked(sources: Vec<u64>) -> Test {
        Test {
            prefixes: Vec::new(),
            sources,
            length: PauseLength::Ranked,
        }
    }
}

/// The edges (conflicting operations of two threads) that runs have shown, with their test status and the queues of pending tests.
#[derive(Debug, Default)]
pub struct Frontier {
    sources: BTreeMap<u64, Source>,
    /// The source locations of edges that have no test under way, oldest first. Some may have been tested meanwhile.
    queue: VecDeque<u64>,
    /// The edges that were only tested together with others.
    packed: VecDeque<Witness>,
    /// The edges that end in a `free` and wait for a run of their own. `freed_sources` has the source locations of all such edges.
    before_free: VecDeque<Witness>,
    freed_sources: BTreeSet<u64>,
    pub(crate) pairs: EdgePairs,
    /// The source locations whose edges need no test in this search.
    ignored: BTreeSet<u64>,
    /// The ignored source locations that get a run of their own if runs are left. Once a run has shown one, it moves to `spare`.
    sampled: BTreeSet<u64>,
    spare: VecDeque<Witness>,
    /// The source locations whose edges are tested before the others, because their code has changed.
    preferred: BTreeSet<u64>,
    /// The source locations whose operations [release a reference](crate::EdgeClass::is_release).
    releases: BTreeSet<u64>,
    occurrences: u64,
    occurrences_tested: u64,
}

impl Frontier {
    /// Ignores the edges from this location.
    pub fn ignore(&mut self, location: u64) {
        self.ignored.insert(location);
    }

    /// Records what is known of the code at these locations, which decides whether their edges are ignored or tested first.
    pub fn know(&mut self, classes: &[(u64, EdgeClass)]) {
        for (location, class) in classes {
            // The end of one thread and the start of another may order a race by accident, and a run that pauses at both still does.
            if matches!(class.origin, Origin::Neutral | Origin::Runtime) && self.ignored.insert(*location) {
                self.sampled
                    .extend((class.origin == Origin::Runtime).then_some(location));
            }
            self.preferred.extend(class.has_changed.then_some(location));
            self.releases.extend(class.is_release.then_some(location));
        }
    }

    /// Records what the processes of a run observed during `test`. Returns the number of new edges.
    pub fn observe(&mut self, test: &Test, processes: &[(ProcessName, &Observed)]) -> usize {
        let schedule = processes
            .iter()
            .map(|(name, observed)| (*name, observed.slices.clone()));
        let schedule: Schedule = schedule.collect();
        let known = self.sources.len();
        let is_ordinary = |edge: &&Edge| edge.target != Edge::FREE;
        let edges = processes.iter().flat_map(|(_, observed)| &observed.edges);
        let is_new_order = self.pairs.add_order(edges.filter(is_ordinary));
        for (process, observed) in processes {
            let prefix = test.prefixes.iter().find(|(name, _)| name == process);
            let shared_slices = prefix.map_or(0, |(_, prefix)| prefix.slices.len().saturating_sub(1));
            let witness = |edge: &Edge| Witness {
                schedule: schedule.clone(),
                process: *process,
                edge: *edge,
            };
            for edge in observed.edges.iter().filter(is_ordinary) {
                self.add(witness(edge), observed);
                if (edge.source.slice as usize) < observed.slices.len() && !self.ignored.contains(&edge.source.location)
                {
                    self.pairs.add(witness(edge), observed, is_new_order, shared_slices);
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
                let is_full = test.length != PauseLength::Shortest || self.is_tested(source.location);
                // A source without occurrences came after all operations of other threads, which an earlier pause had let run.
                let is_last = source.occurrences == 0 && self.releases.contains(&source.location);
                if is_full && (is_last || source.reversed > 0) {
                    self.resolve(source.location, Status::Reversed);
                } else if source.forced > 0 {
                    self.resolve(source.location, Status::Forced);
                }
            }
        }
        let first = test.prefixes.iter().find_map(|(_, prefix)| prefix.reverse);
        if let Some(edge) = first.filter(|_| test.length == PauseLength::Longest) {
            match processes.iter().any(|(_, observed)| observed.reached) {
                true => self.resolve(edge.source.location, Status::Forced),
                false => self.queue.push_back(edge.source.location),
            }
        }
        self.sources.len() - known
    }

    fn add(&mut self, witness: Witness, observed: &Observed) {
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
            Source {
                status: Status::Untested,
                witness: None,
                attempts: 0,
            }
        });
        if recorded && source.status == Status::Untested && source.witness.is_none() {
            source.witness = Some(witness);
        }
    }

    fn resolve(&mut self, location: u64, status: Status) {
        if let Some(source) = self.sources.get_mut(&location) {
            source.status = source.status.max(status);
            match source.witness.take() {
                Some(witness) if self.preferred.contains(&location) => self.packed.push_front(witness),
                witness => self.packed.extend(witness),
            }
        }
    }

    fn is_tested(&self, location: u64) -> bool {
        (self.sources.get(&location)).is_some_and(|source| source.status != Status::Untested)
    }

    fn is_open(&self, location: u64) -> bool {
        let source = self.sources.get(&location);
        source.is_some_and(|source| source.status == Status::Untested && source.attempts < ATTEMPTS)
    }

    /// The number of untested edges that further runs can test.
    pub fn open(&self) -> usize {
        self.queue.iter().filter(|location| self.is_open(**location)).count()
    }

    /// Whether some edge or pair of locations waits for a run of its own.
    pub fn has_singles(&self) -> bool {
        !self.packed.is_empty() || !self.spare.is_empty() || !self.pairs.is_empty()
    }

    /// A test that follows the schedule which showed the oldest untested edge, and then pauses at all untested edges.
    pub fn test_source(&mut self) -> Option<Test> {
        let location = loop {
            let location = self.queue.pop_front()?;
            if self.is_open(location) {
                break location;
            }
        };
        let source = self.sources.get_mut(&location)?;
        source.attempts += 1;
        let witness = source.witness.take();
        if witness.is_none() {
            self.queue.push_back(location);
        }
        let prefixes = witness.as_ref().map(Witness::prefixes).unwrap_or_default();
        let sources = Vec::from_iter(self.untested());
        self.packed.extend(witness.filter(|_| sources.len() > 1));
        Some(Test {
            prefixes,
            sources,
            length: PauseLength::Longest,
        })
    }

    /// A test that pauses several threads at random, most often at the untested edges, and resumes them in random order.
    pub fn test_ranked(&self) -> Test {
        Test::ranked(self.untested().collect())
    }

    /// The test of the next edge that has had no run of its own.
    pub fn test_alone(&mut self) -> Option<Test> {
        let witness = self.packed.pop_front().or_else(|| self.spare.pop_front())?;
        Some(witness.own_test())
    }

    /// The test of the next pair of conflicting locations, which pauses a thread only until the later operation has executed.
    pub fn test_pair(&mut self) -> Option<Test> {
        self.pairs.test_next()
    }

    /// Whether an edge whose later operation is a `free` waits for a run of its own.
    pub fn has_edges_to_free(&self) -> bool {
        !self.before_free.is_empty()
    }

    /// The test of the next edge whose later operation is a `free`.
    pub fn test_edge_to_free(&mut self) -> Option<Test> {
        Some(self.before_free.pop_front()?.own_test())
    }

    /// The locations of all edges, ascending.
    pub fn locations(&self) -> impl Iterator<Item = u64> {
        self.sources.keys().copied()
    }

    /// The locations of the untested edges, which were neither reversed nor shown to have a forced order, in ascending order.
    pub fn untested(&self) -> impl Iterator<Item = u64> {
        self.with_status(|status| status == Status::Untested)
    }

    /// The locations of the edges that were reversed or shown to have a forced order, in ascending order.
    pub fn tested(&self) -> impl Iterator<Item = u64> {
        self.with_status(|status| status != Status::Untested)
    }

    /// The locations of the edges that were reversed, in ascending order.
    pub fn reversed(&self) -> impl Iterator<Item = u64> {
        self.with_status(|status| status == Status::Reversed)
    }

    fn with_status(&self, wanted: impl Fn(Status) -> bool) -> impl Iterator<Item = u64> {
        let sources = self.sources.iter().filter(move |(_, source)| wanted(source.status));
        sources.map(|(location, _)| *location)
    }

    /// The edge coverage figures for the report.
    pub fn coverage(&self) -> EdgeCounts {
        let count = |status| self.with_status(|found| found == status).count() as u32;
        EdgeCounts {
            edges: self.sources.len() as u32,
            reversed: count(Status::Reversed),
            forced: count(Status::Forced),
            occurrences: self.occurrences,
            occurrences_tested: self.occurrences_tested,
            ..EdgeCounts::default()
        }
    }
}

impl Witness {
    /// The test that pauses only at this edge, after following the schedule that showed it.
    fn own_test(&self) -> Test {
        Test {
            prefixes: self.prefixes(),
            sources: vec![self.edge.source.location],
            length: PauseLength::Longest,
        }
    }

    /// The recorded schedule of each process, up to the edge's earlier operation. Other processes follow theirs for as long as they can.
    pub fn prefixes(&self) -> Vec<(ProcessName, Prefix)> {
        let prefix = |(process, slices): &(ProcessName, Vec<Slice>)| {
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
    use deadheat_model::search::{self, Occurrence, SliceEnd};

    #[test]
    fn an_edge_to_a_free_gets_one_run_of_its_own_although_it_is_tested() {
        let (thread, (acquire, release)) = (ThreadId(0), (11, 13));
        let edge = |(location, target)| Edge {
            source: Occurrence {
                thread,
                point: location,
                location,
                slice: 0,
            },
            reader: ThreadId(1),
            target,
        };
        let reversed = |location| search::Source {
            location,
            occurrences: 1,
            reversed: 1,
            forced: 0,
        };
        let edges = [
            (acquire, 21),
            (release, 21),
            (acquire, Edge::FREE),
            (release, Edge::FREE),
        ];
        let observed = Observed {
            slices: vec![Slice {
                thread,
                until: 100,
                end: SliceEnd::Blocked,
            }],
            edges: edges.map(edge).into(),
            sources: [acquire, release].map(reversed).into(),
            ..Observed::default()
        };
        let mut frontier = Frontier::default();
        frontier.releases.insert(release);
        frontier.observe(&Test::default(), &[(ProcessName::default(), &observed)]);
        assert_eq!(frontier.open(), 0);
        let test = frontier.test_edge_to_free().unwrap();
        assert_eq!(test.sources, [acquire]);
        assert_eq!(test.prefixes[0].1.reverse, Some(edge((acquire, Edge::FREE))));
        frontier.observe(&test, &[(ProcessName::default(), &observed)]);
        assert!(!frontier.has_edges_to_free());
    }
}
