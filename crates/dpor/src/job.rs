//! One run of the exhaustive search: its script, and the analysis of its log. Jobs are independent, so any thread can do that work.

use crate::consistency::is_consistent;
use crate::frontier::Branch;
use crate::graph::{Graph, Id, Kind};
use crate::index::Index;
use crate::merge::{Matching, Merged, merge};
use crate::revisit::Branches;
use crate::{aims, loops, preemptions, script};
use deadheat_model::cost::Cost;
use deadheat_model::execution::{Aim, ChoiceKind, Cut, Log, Obstacle, Operation, Role, Script};
use deadheat_model::weak::MemoryModel;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// For cost accounting: building the execution graph of a run counts as this many passes over its log.
const PASSES_PER_RUN: u64 = 64;
const VISITS_PER_COST: u64 = 40;

/// The bounds that decide which executions the exhaustive search enumerates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    /// The memory model.
    pub model: MemoryModel,
    /// The maximum number of spurious wake-ups, spurious failures and early timeouts in one execution.
    pub spurious: u32,
}

/// The fixed bounds that have left out executions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reached {
    /// A timeout was too long to expire while other threads could run.
    pub long_timeout: bool,
    /// A loop that is not a known spin wait could have read a stale value in more iterations than the search allows.
    pub stale_rounds: bool,
}

/// What runs have shown about the program's code.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Knowledge {
    pub roles: BTreeMap<u32, Role>,
    /// The keys (call stack hashes) of spurious events after which the thread only tries again, as found by [`loops::retried`].
    pub retried: BTreeSet<u32>,
    /// The loops that [`loops::probe`] has chosen for a test of whether they end by themselves, as their key and iteration count.
    pub probed: BTreeSet<(u32, u32)>,
}

/// What a search has learned that holds for other inputs of the same program.
#[derive(Clone, Debug, Default)]
pub struct Lessons(pub(crate) Arc<Knowledge>);

impl Lessons {
    /// Adds what a later search has learned about the program.
    pub fn add(&mut self, later: &Lessons) {
        let own = Arc::make_mut(&mut self.0);
        own.roles.extend(&later.0.roles);
        own.retried.extend(&later.0.retried);
    }
}

/// One run of the exhaustive search. It gives the script that the run follows, and derives the next branches from the run's log.
#[derive(Clone, Debug, Serialize)]
pub struct Job {
    pub(crate) number: u64,
    pub(crate) branch: Branch,
    /// Set for a targeted run that lets an access see an intermediate value. The branch is then empty, and no part of the enumeration.
    pub(crate) aim: Option<Aim>,
    pub(crate) seeks_aims: bool,
    pub(crate) bounds: Bounds,
    pub(crate) knowledge: Arc<Knowledge>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Status {
    /// The run was a new execution.
    Executed,
    /// The run was no new execution. It only showed that a compare-exchange writes, tested whether a loop ends, or repeated an execution to
    /// find its remaining branches.
    Auxiliary,
    #[default]
    Diverged,
    /// The call stacks with these keys have other roles than the run assumed, so the search must start again.
    Reclassified(Vec<(u32, Role)>),
    Obstacle(Obstacle),
}

/// The result of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expansion {
    /// The roles of the call stacks (by key) that the run's script did not know. The caller fills them in.
    pub roles: Vec<(u32, Role)>,
    /// The run failed, or had a race. The caller sets it.
    pub has_failed: bool,
    /// The cost of analysing the run's log.
    pub cost: Cost,
    pub(crate) status: Status,
    pub(crate) branches: Vec<Branch>,
    pub(crate) retried: Vec<u32>,
    pub(crate) reached: Reached,
    pub(crate) aims: Vec<(bool, Aim)>,
    pub(crate) probe: Option<((u32, u32), Branch)>,
}

impl Expansion {
    /// Whether the run was an execution that the search had not made.
    pub fn is_execution(&self) -> bool {
        self.status == Status::Executed
    }
}

impl Job {
    /// The script that this job's run must follow.
    pub fn script(&self) -> Script {
        let graph = self.branch.graph();
        // A read that may write must come after the other reads of its source.
        let mut completed = graph.clone();
        graph
            .incomplete()
            .into_iter()
            .for_each(|read| _ = completed.complete(read));
        let is_possible =
            completed.nodes.len() > graph.nodes.len() && is_consistent(&completed, self.bounds.model, &mut 0);
        Script {
            steps: script::steps(if is_possible { &completed } else { &graph }, self.bounds.model).unwrap_or_default(),
            roles: self.knowledge.roles.iter().map(|(key, role)| (*key, *role)).collect(),
            is_probe: self.branch.is_probe,
            aim: self.aim,
            fails_exchanges: self.bounds.model == MemoryModel::C11 && self.bounds.spurious > 0,
        }
    }

    /// Analyses the log of this job's run, and returns its status and the new branches of the search.
    pub fn expand(&self, log: &Log) -> Expansion {
        let mut expansion = Expansion::default();
        if self.seeks_aims {
            expansion.aims = aims::of(log);
        }
        let mut branches = Branches {
            bounds: self.bounds,
            retried: &self.knowledge.retried,
            found: Vec::new(),
            limits_stale_rounds: false,
            work: 0,
            begin: self.branch.rest.unwrap_or_default(),
            end: None,
            cursor: None,
        };
        expansion.status = match &log.cut {
            _ if self.aim.is_some() => Status::Auxiliary,
            Some(Cut::Spins(keys)) => Status::Reclassified(keys.iter().map(|key| (*key, Role::Spin)).collect()),
            Some(Cut::Obstacle(obstacle)) => Status::Obstacle(*obstacle),
            _ if self.branch.is_probe => Status::Auxiliary,
            _ => self.take_in(log, &mut branches, &mut expansion),
        };
        expansion.reached = Reached {
            long_timeout: log.has_long_timeout,
            stale_rounds: branches.limits_stale_rounds,
        };
        if matches!(expansion.status, Status::Executed | Status::Auxiliary) {
            expansion.branches = branches.found.iter().map(|graph| self.child(graph)).collect();
            expansion.branches.extend(branches.end.map(|rest| Branch {
                rest: Some(rest),
                depth: self.branch.depth + 1,
                ..self.branch.clone()
            }));
        }
        expansion.cost = (branches.work + PASSES_PER_RUN * log.events.len() as u64) / VISITS_PER_COST;
        expansion
    }

    fn take_in(&self, log: &Log, branches: &mut Branches<'_>, expansion: &mut Expansion) -> Status {
        let old = self.branch.graph();
        let matching = Matching::of(&old, log);
        for read in old.incomplete() {
            if matching
                .access(read, log)
                .is_some_and(|access| access.written.is_some())
            {
                let mut completed = old.clone();
                let write = completed.complete(read);
                if !is_consistent(&completed, self.bounds.model, &mut branches.work) {
                    branches.of_conflict(&completed, write);
                    return Status::Auxiliary;
                }
            }
        }
        let Some(merged) = merge(&old, log, &matching).filter(|_| log.cut.is_none()) else {
            return Status::Diverged;
        };
        let index = Index::of(&merged.graph);
        let observed = observed_counts(&index);
        let shared = shared_dummies(&index).map(|key| (key, Role::Shared));
        let roles: Vec<_> = observed
            .into_iter()
            .map(|key| (key, Role::Plain))
            .chain(shared)
            .collect();
        if !roles.is_empty() {
            return Status::Reclassified(roles);
        }
        if has_mixed_sizes(&index, &merged, log) {
            return Status::Obstacle(Obstacle::MixedSizes);
        }
        // A loop may count its rounds, which only several spurious events show.
        if self.bounds.spurious == 1 {
            expansion.retried = loops::retried(&index);
        }
        let probe = loops::probe(&index, &self.knowledge.probed);
        expansion.probe = probe.map(|(name, graph)| {
            (
                name,
                Branch {
                    is_probe: true,
                    ..Branch::of(&graph)
                },
            )
        });
        match branches.of_run(&index, old.ids().end) {
            true if self.branch.rest.is_some() => Status::Auxiliary,
            true => Status::Executed,
            false => Status::Diverged,
        }
    }

    fn child(&self, graph: &Graph) -> Branch {
        let is_spurious = |kind: &Kind| {
            matches!(
                kind,
                Kind::Choice {
                    kind: ChoiceKind::Spurious,
                    taken: 1,
                    ..
                }
            )
        };
        Branch {
            preemptions: preemptions::lower_bound(graph, self.bounds.model).max(self.branch.preemptions),
            depth: self.branch.depth + 1,
            spurious_at: graph
                .nodes
                .last()
                .filter(|node| is_spurious(&node.kind))
                .map(|node| node.key),
            ..Branch::of(graph)
        }
    }
}

fn is_before(index: &Index<'_>, earlier: Id, later: Id) -> bool {
    index.contains(&index.prefix(index.previous[later as usize]), earlier)
}

/// The keys (call stack hashes) of the changes to reference counts that another thread accesses concurrently, so that their order matters.
fn observed_counts(index: &Index<'_>) -> BTreeSet<u32> {
    let mut keys = BTreeSet::new();
    for (location, reads) in (0..).zip(index.reads.iter()) {
        let mut accesses = reads.iter().chain(&index.writes[location as usize]);
        let are_ordered = |a: Id, b: Id| is_before(index, a, b) || is_before(index, b, a);
        if accesses.any(|access| index.counts(location).any(|count| !are_ordered(count, *access))) {
            keys.extend(index.counts(location).map(|count| index.graph[count].key));
        }
    }
    keys
}

/// The keys of the updates that counted as fences, although their variables are loaded or are used by other threads.
fn shared_dummies<'a>(index: &'a Index<'_>) -> impl Iterator<Item = u32> + 'a {
    let graph = index.graph;
    let is_shared = move |fence: &Id| {
        let update = index.previous[*fence as usize].and_then(|update| graph.place(update));
        update.is_some_and(|(location, _)| {
            let mut accesses = index.reads[location as usize]
                .iter()
                .chain(&index.writes[location as usize]);
            let is_load = |id: Id| graph[id].read().is_some_and(|read| read.operation == Operation::Load);
            accesses.any(|id| graph[*id].thread != graph[*fence].thread || is_load(*id))
        })
    };
    let fences = graph
        .ids()
        .filter(move |id| matches!(graph[*id].kind, Kind::Fence(_)) && graph[*id].key != 0);
    fences.filter(is_shared).map(move |fence| graph[fence].key)
}

/// Whether an access overlaps a location of another size, and is not ordered after all uses of that location.
fn has_mixed_sizes(index: &Index<'_>, merged: &Merged, log: &Log) -> bool {
    log.overlaps.iter().any(|&(event, location)| {
        let Some(Some(id)) = merged.ids.get(event as usize) else {
            return true;
        };
        let prefix = index.prefix(index.previous[*id as usize]);
        let accesses = [&index.reads, &index.writes]
            .into_iter()
            .filter_map(|all| all.get(location as usize));
        accesses
            .flatten()
            .copied()
            .chain(index.counts(location))
            .any(|old| !index.contains(&prefix, old))
    })
}
