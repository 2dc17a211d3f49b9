//! One run of the exhaustive search: its script, and the analysis of its log. Jobs are independent, so any thread can do that work.

use crate::consistency::is_allowed_by_memory_model;
use crate::frontier::SearchBranch;
use crate::graph::{ExecutionGraph, GraphNodeId, GraphNodeKind};
use crate::index::ExecutionGraphIndex;
use crate::merge::{GraphMergedWithLog, GraphToLogMapping, extend_graph_with_log};
use crate::revisit::BranchCollector;
use crate::{aims, loops, preemptions, script};
use deadheat_model::cost::Cost;
use deadheat_model::execution::{
    DporCallStackTreatment, DporRunScript, Log, LogTruncationReason, NondeterministicChoiceKind, Obstacle,
    SyncAccessKind, WriteThenAccessGoal,
};
use deadheat_model::weak::MemoryModel;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// For cost accounting: building the execution graph of a run counts as this many passes over its log.
const LOG_PASSES_CHARGED_PER_RUN: u64 = 64;
const NODE_VISITS_PER_COST_UNIT: u64 = 40;

/// The bounds that decide which executions the exhaustive search enumerates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnumerationBounds {
    /// The memory model.
    pub model: MemoryModel,
    /// The maximum number of spurious wake-ups, spurious failures and early timeouts in one execution.
    pub spurious: u32,
}

/// Which of the exhaustive search's built-in limits have caused executions to be left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchLimitsReached {
    /// A timeout was too long to expire while other threads could run.
    pub long_timeout: bool,
    /// A loop that is not a known spin wait could have read a stale value in more iterations than the search allows.
    pub stale_rounds: bool,
}

/// What the runs of the exhaustive search have shown about the program's code: how to treat each call stack, which spurious events only
/// cause a retry, and which loops were tested for termination.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LearnedCodeProperties {
    pub roles: BTreeMap<u32, DporCallStackTreatment>,
    /// The keys (call stack hashes) of spurious events after which the thread only tries again, as found by [`loops::retried`].
    pub retried: BTreeSet<u32>,
    /// The loops that [`loops::probe`] has chosen for a test of whether they end by themselves, as their key and iteration count.
    pub probed: BTreeSet<(u32, u32)>,
}

/// What an exhaustive search has learned about the program's code (such as which loops are spin waits), for reuse in searches with other
/// inputs.
#[derive(Clone, Debug, Default)]
pub struct ReusableDporKnowledge(pub(crate) Arc<LearnedCodeProperties>);

impl ReusableDporKnowledge {
    /// Adds what a later search has learned about the program.
    pub fn merge_from(&mut self, later: &ReusableDporKnowledge) {
        let own = Arc::make_mut(&mut self.0);
        own.roles.extend(&later.0.roles);
        own.retried.extend(&later.0.retried);
    }
}

/// One run of the exhaustive search. It gives the script that the run follows, and derives the next branches from the run's log.
#[derive(Clone, Debug, Serialize)]
pub struct DporJob {
    pub(crate) number: u64,
    pub(crate) branch: SearchBranch,
    /// Set for a targeted run that lets an access see an intermediate value. The branch is then empty, and no part of the enumeration.
    pub(crate) aim: Option<WriteThenAccessGoal>,
    pub(crate) seeks_aims: bool,
    pub(crate) bounds: EnumerationBounds,
    pub(crate) knowledge: Arc<LearnedCodeProperties>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DporRunStatus {
    /// The run was a new execution.
    Executed,
    /// The run was no new execution. It only showed that a compare-exchange writes, tested whether a loop ends, or repeated an execution to
    /// find its remaining branches.
    Auxiliary,
    #[default]
    Diverged,
    /// The call stacks with these keys have other roles than the run assumed, so the search must start again.
    Reclassified(Vec<(u32, DporCallStackTreatment)>),
    Obstacle(Obstacle),
}

/// The result of one run of the exhaustive search: whether it was a new execution, and the new branches to explore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DporJobResult {
    /// For each call stack hash that the run's script did not know, how the search must treat its operations (its role). The caller fills
    /// these in.
    pub roles: Vec<(u32, DporCallStackTreatment)>,
    /// The run failed, or had a race. The caller sets it.
    pub has_failed: bool,
    /// The cost of analysing the run's log.
    pub cost: Cost,
    pub(crate) status: DporRunStatus,
    pub(crate) branches: Vec<SearchBranch>,
    pub(crate) retried: Vec<u32>,
    pub(crate) reached: SearchLimitsReached,
    pub(crate) aims: Vec<(bool, WriteThenAccessGoal)>,
    pub(crate) probe: Option<((u32, u32), SearchBranch)>,
}

impl DporJobResult {
    /// Whether the run was a new execution, one that the search had not made before.
    pub fn is_new_execution(&self) -> bool {
        self.status == DporRunStatus::Executed
    }
}

impl DporJob {
    /// The script (the schedule, and the choice of store for each read) that this job's run must follow.
    pub fn build_run_script(&self) -> DporRunScript {
        let graph = self.branch.decode_graph();
        // A read that may write must come after the other reads of its source.
        let mut completed = graph.clone();
        graph
            .reads_missing_rmw_write()
            .into_iter()
            .for_each(|read| _ = completed.append_rmw_write(read));
        let is_possible = completed.nodes.len() > graph.nodes.len()
            && is_allowed_by_memory_model(&completed, self.bounds.model, &mut 0);
        DporRunScript {
            steps: script::schedule_steps_for_graph(if is_possible { &completed } else { &graph }, self.bounds.model)
                .unwrap_or_default(),
            roles: self.knowledge.roles.iter().map(|(key, role)| (*key, *role)).collect(),
            is_probe: self.branch.is_probe,
            aim: self.aim,
            fails_exchanges: self.bounds.model == MemoryModel::C11 && self.bounds.spurious > 0,
        }
    }

    /// Analyses the log of this job's run, and returns its status and the new branches of the search.
    pub fn analyse_run_log(&self, log: &Log) -> DporJobResult {
        let mut expansion = DporJobResult::default();
        if self.seeks_aims {
            expansion.aims = aims::propose_targeted_runs(log);
        }
        let mut branches = BranchCollector {
            bounds: self.bounds,
            retried: &self.knowledge.retried,
            found: Vec::new(),
            hit_stale_iteration_limit: false,
            work: 0,
            resume_at: self.branch.rest.unwrap_or_default(),
            first_deferred: None,
            cursor: None,
        };
        expansion.status = match &log.cut {
            _ if self.aim.is_some() => DporRunStatus::Auxiliary,
            Some(LogTruncationReason::Spins(keys)) => {
                DporRunStatus::Reclassified(keys.iter().map(|key| (*key, DporCallStackTreatment::Spin)).collect())
            }
            Some(LogTruncationReason::Obstacle(obstacle)) => DporRunStatus::Obstacle(*obstacle),
            _ if self.branch.is_probe => DporRunStatus::Auxiliary,
            _ => self.merge_log_and_find_branches(log, &mut branches, &mut expansion),
        };
        expansion.reached = SearchLimitsReached {
            long_timeout: log.has_long_timeout,
            stale_rounds: branches.hit_stale_iteration_limit,
        };
        if matches!(expansion.status, DporRunStatus::Executed | DporRunStatus::Auxiliary) {
            expansion.branches = branches.found.iter().map(|graph| self.child_branch(graph)).collect();
            expansion
                .branches
                .extend(branches.first_deferred.map(|rest| SearchBranch {
                    rest: Some(rest),
                    depth: self.branch.depth + 1,
                    ..self.branch.clone()
                }));
        }
        expansion.cost =
            (branches.work + LOG_PASSES_CHARGED_PER_RUN * log.events.len() as u64) / NODE_VISITS_PER_COST_UNIT;
        expansion
    }

    fn merge_log_and_find_branches(
        &self,
        log: &Log,
        branches: &mut BranchCollector<'_>,
        expansion: &mut DporJobResult,
    ) -> DporRunStatus {
        let old = self.branch.decode_graph();
        let matching = GraphToLogMapping::match_graph_to_log(&old, log);
        for read in old.reads_missing_rmw_write() {
            if matching
                .logged_access_of_node(read, log)
                .is_some_and(|access| access.written.is_some())
            {
                let mut completed = old.clone();
                let write = completed.append_rmw_write(read);
                if !is_allowed_by_memory_model(&completed, self.bounds.model, &mut branches.work) {
                    branches.add_revisits_of_rmw_write(&completed, write);
                    return DporRunStatus::Auxiliary;
                }
            }
        }
        let Some(merged) = extend_graph_with_log(&old, log, &matching).filter(|_| log.cut.is_none()) else {
            return DporRunStatus::Diverged;
        };
        let index = ExecutionGraphIndex::from_graph(&merged.graph);
        let observed = contended_refcount_stacks(&index);
        let shared = stacks_of_rmws_mistaken_for_fences(&index).map(|key| (key, DporCallStackTreatment::Shared));
        let roles: Vec<_> = observed
            .into_iter()
            .map(|key| (key, DporCallStackTreatment::Plain))
            .chain(shared)
            .collect();
        if !roles.is_empty() {
            return DporRunStatus::Reclassified(roles);
        }
        if has_unordered_mixed_sizes(&index, &merged, log) {
            return DporRunStatus::Obstacle(Obstacle::MixedSizes);
        }
        // A loop may count its rounds, which only several spurious events show.
        if self.bounds.spurious == 1 {
            expansion.retried = loops::retry_only_spurious_events(&index);
        }
        let probe = loops::find_loop_to_test_for_termination(&index, &self.knowledge.probed);
        expansion.probe = probe.map(|(name, graph)| {
            (
                name,
                SearchBranch {
                    is_probe: true,
                    ..SearchBranch::from_graph(&graph)
                },
            )
        });
        match branches.add_alternatives_of_run(&index, old.node_ids().end) {
            true if self.branch.rest.is_some() => DporRunStatus::Auxiliary,
            true => DporRunStatus::Executed,
            false => DporRunStatus::Diverged,
        }
    }

    fn child_branch(&self, graph: &ExecutionGraph) -> SearchBranch {
        let is_spurious = |kind: &GraphNodeKind| {
            matches!(
                kind,
                GraphNodeKind::Choice {
                    kind: NondeterministicChoiceKind::Spurious,
                    taken: 1,
                    ..
                }
            )
        };
        SearchBranch {
            preemptions: preemptions::lower_bound(graph, self.bounds.model).max(self.branch.preemptions),
            depth: self.branch.depth + 1,
            spurious_at: graph
                .nodes
                .last()
                .filter(|node| is_spurious(&node.kind))
                .map(|node| node.key),
            ..SearchBranch::from_graph(graph)
        }
    }
}

fn is_causally_before(index: &ExecutionGraphIndex<'_>, earlier: GraphNodeId, later: GraphNodeId) -> bool {
    index.is_in_prefix(&index.causal_prefix(index.previous[later as usize]), earlier)
}

/// The keys (call stack hashes) of the changes to reference counts that another thread accesses concurrently, so that their order matters.
fn contended_refcount_stacks(index: &ExecutionGraphIndex<'_>) -> BTreeSet<u32> {
    let mut keys = BTreeSet::new();
    for (location, reads) in (0..).zip(index.reads.iter()) {
        let mut accesses = reads.iter().chain(&index.writes[location as usize]);
        let are_ordered =
            |a: GraphNodeId, b: GraphNodeId| is_causally_before(index, a, b) || is_causally_before(index, b, a);
        if accesses.any(|access| {
            index
                .refcount_changes_at(location)
                .any(|count| !are_ordered(count, *access))
        }) {
            keys.extend(index.refcount_changes_at(location).map(|count| index.graph[count].key));
        }
    }
    keys
}

/// The call stack hashes of the atomic updates that were treated as mere fences on a dummy variable, although that variable is loaded or is
/// used by other threads.
fn stacks_of_rmws_mistaken_for_fences<'a>(index: &'a ExecutionGraphIndex<'_>) -> impl Iterator<Item = u32> + 'a {
    let graph = index.graph;
    let is_shared = move |fence: &GraphNodeId| {
        let update = index.previous[*fence as usize].and_then(|update| graph.location_and_coherence_rank(update));
        update.is_some_and(|(location, _)| {
            let mut accesses = index.reads[location as usize]
                .iter()
                .chain(&index.writes[location as usize]);
            let is_load = |id: GraphNodeId| {
                graph[id]
                    .as_read()
                    .is_some_and(|read| read.operation == SyncAccessKind::Load)
            };
            accesses.any(|id| graph[*id].thread != graph[*fence].thread || is_load(*id))
        })
    };
    let fences = graph
        .node_ids()
        .filter(move |id| matches!(graph[*id].kind, GraphNodeKind::Fence(_)) && graph[*id].key != 0);
    fences.filter(is_shared).map(move |fence| graph[fence].key)
}

/// Whether an access overlaps a location of another size, and is not ordered after all uses of that location.
fn has_unordered_mixed_sizes(index: &ExecutionGraphIndex<'_>, merged: &GraphMergedWithLog, log: &Log) -> bool {
    log.overlaps.iter().any(|&(event, location)| {
        let Some(Some(id)) = merged.ids.get(event as usize) else {
            return true;
        };
        let prefix = index.causal_prefix(index.previous[*id as usize]);
        let accesses = [&index.reads, &index.writes]
            .into_iter()
            .filter_map(|all| all.get(location as usize));
        accesses
            .flatten()
            .copied()
            .chain(index.refcount_changes_at(location))
            .any(|old| !index.is_in_prefix(&prefix, old))
    })
}
