//! The state of an exhaustive search. It can be stored at any time, since a branch (a partial execution graph that needs a run) stays in
//! the frontier until its result is applied.
//!
//! Jobs are handed out in batches that do not depend on the number of workers. All shards make the same runs until the frontier is large
//! enough to be split among them.

use crate::estimate::ExecutionCountEstimator;
use crate::frontier::{DporFrontier, SearchBranch};
use crate::job::{
    DporJob, DporJobResult, DporRunStatus, EnumerationBounds, LearnedCodeProperties, ReusableDporKnowledge,
    SearchLimitsReached,
};
use deadheat_model::execution::{DporCallStackTreatment, Obstacle, WriteThenAccessGoal};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::Arc;

/// The minimum and maximum number of jobs in a batch. Between these limits, the size is an eighth of the runs so far.
const MIN_AND_MAX_BATCH_SIZE: (u64, u64) = (8, 256);
/// One in this many jobs follows a random descent, which serves to estimate the number of executions.
const JOBS_PER_ESTIMATION_SAMPLE: usize = 4;
/// All shards make the same runs until the frontier has this many branches for each shard. Then they split it.
const MIN_SPLIT_BRANCHES_PER_SHARD: usize = 64;

/// The number of initial runs whose logs are searched for aims: targeted runs that let an access see an intermediate value.
const RUNS_SCANNED_FOR_TARGETS: u64 = 32;

/// One of several processes that share a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The number of this shard, from 0.
    pub index: u32,
    /// The total number of shards.
    pub count: u32,
}

/// How far a search has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The number of distinct executions so far. Those that all shards make are counted only by the first shard.
    pub executions: u64,
    /// The number of runs that the enumeration has made, including those that gave no new execution.
    pub runs: u64,
    /// The number of additional runs, outside the enumeration, that each let an access see another thread's intermediate value
    /// ([`DporExplorer::targeted_jobs`]).
    pub targeted_runs: u64,
    /// The estimated number of all executions.
    pub estimate: u64,
    /// The search has no runs left to make, because it has enumerated everything or has given up.
    pub is_finished: bool,
    /// All executions with at most this many preemptions were made.
    pub preemptions: Option<u32>,
    /// The number of runs that did not follow their prescribed schedules. The executions that would have been derived from them are
    /// missing.
    pub diverged: u64,
    /// The number of runs that failed or had a race.
    pub failed: u64,
    /// The reason why the search gave up, if it did.
    pub obstacle: Option<Obstacle>,
    /// The number of call stacks whose operations are treated as spin loops that wait for another thread.
    pub spin_loops: u32,
    /// Which of the search's built-in limits (on timeouts and on stale loop iterations) have caused executions to be left out.
    pub limits_reached: SearchLimitsReached,
}

impl Progress {
    /// Whether every execution was made, and passed.
    pub fn is_exhaustive(&self) -> bool {
        self.is_finished && self.diverged == 0 && self.failed == 0 && self.obstacle.is_none()
    }
}

/// The state of an exhaustive search over a program's executions. It hands out jobs, takes their results, and can be stored at any time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DporExplorer {
    bounds: EnumerationBounds,
    seed: u64,
    /// This process's shard of the search. `None` if the search is not sharded, or once the frontier has been split among the shards.
    shard: Option<Shard>,
    knowledge: Arc<LearnedCodeProperties>,
    frontier: DporFrontier,
    /// The numbers of the branches (partial execution graphs) in the current batch of jobs that have no result yet.
    batch: VecDeque<u64>,
    /// A snapshot of `knowledge` (call stack roles and loop properties learned from runs) from when the current batch of jobs began.
    batch_knowledge: Arc<LearnedCodeProperties>,
    estimator: ExecutionCountEstimator,
    counts: DporSearchCounters,
    /// The targeted runs, each of which lets an access see an intermediate value: first the `aimed_runs` that were made, then the pending
    /// ones. The flag says whether the access is a load.
    aims: Vec<(bool, WriteThenAccessGoal)>,
    aimed_runs: usize,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct DporSearchCounters {
    executions: u64,
    runs: u64,
    diverged: u64,
    failed: u64,
    /// The lowest preemption bound of any branch (partial execution graph) whose run did not follow its prescribed schedule, so that its
    /// executions were lost.
    lost_preemptions: Option<u32>,
    obstacle: Option<Obstacle>,
    reached: SearchLimitsReached,
}

impl DporExplorer {
    /// A search that has made no run. The seed changes only the order of the executions.
    pub fn new(bounds: EnumerationBounds, seed: u64, shard: Option<Shard>) -> DporExplorer {
        let mut frontier = DporFrontier::default();
        frontier.push(SearchBranch::default());
        DporExplorer {
            bounds,
            seed,
            shard,
            knowledge: Arc::default(),
            frontier,
            batch: VecDeque::new(),
            batch_knowledge: Arc::default(),
            estimator: ExecutionCountEstimator::new(seed),
            counts: DporSearchCounters::default(),
            aims: Vec::new(),
            aimed_runs: 0,
        }
    }

    /// A new, unsharded search that starts with what earlier searches have learned about the same program.
    pub fn with_prior_knowledge(lessons: &ReusableDporKnowledge, bounds: EnumerationBounds, seed: u64) -> DporExplorer {
        DporExplorer {
            knowledge: lessons.0.clone(),
            ..DporExplorer::new(bounds, seed, None)
        }
    }

    /// What this search has learned about the program's code, for use in searches with other inputs.
    pub fn reusable_knowledge(&self) -> ReusableDporKnowledge {
        ReusableDporKnowledge(self.knowledge.clone())
    }

    /// The memory model and the limit on spurious events with which this search enumerates executions.
    pub fn bounds(&self) -> EnumerationBounds {
        self.bounds
    }

    /// The next batch of runs to make; empty if the search is finished. Their results must be applied in order. Jobs without a result are
    /// handed out again.
    pub fn next_job_batch(&mut self) -> Vec<DporJob> {
        self.batch.retain(|number| self.frontier.get(*number).is_some());
        if self.batch.is_empty() && self.counts.obstacle.is_none() {
            self.split_frontier_among_shards();
            let size = (self.counts.runs / 8).clamp(MIN_AND_MAX_BATCH_SIZE.0, MIN_AND_MAX_BATCH_SIZE.1) as usize;
            let mut numbers = self.estimator.next_branches_to_sample(
                &self.frontier,
                self.counts.executions,
                size / JOBS_PER_ESTIMATION_SAMPLE,
            );
            numbers.extend(self.frontier.next_branches_to_run(size - numbers.len().min(size / 2)));
            numbers.sort_unstable();
            numbers.dedup();
            (self.batch, self.batch_knowledge) = (numbers.into(), self.knowledge.clone());
        }
        let job = |number: &u64| {
            Some(DporJob {
                number: *number,
                branch: self.frontier.get(*number)?.clone(),
                aim: None,
                seeks_aims: self.counts.runs < RUNS_SCANNED_FOR_TARGETS,
                bounds: self.bounds,
                knowledge: self.batch_knowledge.clone(),
            })
        };
        self.batch.iter().filter_map(job).collect()
    }

    /// At most `count` jobs for targeted runs, each of which lets an access see a value that another thread writes and soon overwrites.
    /// Such runs find bugs early where the search cannot finish.
    pub fn targeted_jobs(&self, count: usize) -> Vec<DporJob> {
        let aims = self.aims[self.aimed_runs..].iter().take(count);
        aims.map(|(_, aim)| self.targeted_job(*aim)).collect()
    }

    /// A job for a targeted run in which an access directly follows another thread's write, as `aim` says. It is no part of the
    /// enumeration.
    pub fn targeted_job(&self, aim: WriteThenAccessGoal) -> DporJob {
        DporJob {
            number: 0,
            branch: SearchBranch::default(),
            aim: Some(aim),
            seeks_aims: false,
            bounds: self.bounds,
            knowledge: self.knowledge.clone(),
        }
    }

    fn queue_targeted_runs(&mut self, aims: &[(bool, WriteThenAccessGoal)]) {
        for new in aims {
            if !self
                .aims
                .iter()
                .any(|(_, aim)| (aim.write, aim.read) == (new.1.write, new.1.read))
            {
                self.aims.push(*new);
            }
        }
        self.aims[self.aimed_runs..].sort_by_key(|(is_load, _)| *is_load);
    }

    fn split_frontier_among_shards(&mut self) {
        let is_due = |shard: &mut Shard| self.frontier.len() >= MIN_SPLIT_BRANCHES_PER_SHARD * shard.count as usize;
        if let Some(shard) = self.shard.take_if(is_due) {
            let mut owners = (0..shard.count).cycle();
            self.frontier.retain(|_| owners.next() == Some(shard.index));
            self.estimator = ExecutionCountEstimator::new(self.seed);
            self.counts.executions *= u64::from(shard.index == 0);
        }
    }

    /// Updates the search with the result of a job: counts the run, and adds the new branches to the frontier.
    pub fn apply_job_result(&mut self, job: &DporJob, expansion: &DporJobResult) {
        self.counts.failed += u64::from(expansion.has_failed);
        if job.aim.is_some() {
            return self.aimed_runs += 1;
        }
        self.counts.runs += 1;
        self.batch.retain(|number| *number != job.number);
        for (key, role) in &expansion.roles {
            if !self.knowledge.roles.contains_key(key) {
                Arc::make_mut(&mut self.knowledge).roles.insert(*key, *role);
            }
        }
        // The run took a part of a standard library for ordinary events, so it is made again.
        if expansion
            .roles
            .iter()
            .any(|(_, role)| *role != DporCallStackTreatment::Plain)
        {
            return;
        }
        let Some(branch) = self.frontier.remove(job.number) else {
            return;
        };
        match &expansion.status {
            DporRunStatus::Reclassified(roles) => return self.restart_with_call_stack_roles(roles),
            DporRunStatus::Obstacle(obstacle) => return self.abandon_search(*obstacle),
            DporRunStatus::Diverged => {
                let fewest = self.counts.lost_preemptions.unwrap_or(u32::MAX).min(branch.preemptions);
                (self.counts.diverged, self.counts.lost_preemptions) = (self.counts.diverged + 1, Some(fewest));
            }
            DporRunStatus::Executed => self.counts.executions += 1,
            DporRunStatus::Auxiliary => {}
        }
        self.counts.reached.long_timeout |= expansion.reached.long_timeout;
        self.counts.reached.stale_rounds |= expansion.reached.stale_rounds;
        self.learn_retries_and_loop_probes(expansion);
        if job.seeks_aims {
            self.queue_targeted_runs(&expansion.aims);
        }
        let retried = &self.knowledge.retried;
        let children = expansion
            .branches
            .iter()
            .filter(|child| child.spurious_at.is_none_or(|key| !retried.contains(&key)));
        let children: Vec<u64> = children.map(|child| self.frontier.push(child.clone())).collect();
        self.estimator
            .on_branch_expanded(job.number, expansion.is_new_execution(), &children);
    }

    fn learn_retries_and_loop_probes(&mut self, expansion: &DporJobResult) {
        for key in &expansion.retried {
            if !self.knowledge.retried.contains(key) {
                Arc::make_mut(&mut self.knowledge).retried.insert(*key);
                self.frontier.retain(|branch| branch.spurious_at != Some(*key));
            }
        }
        if let Some((name, probe)) = expansion
            .probe
            .as_ref()
            .filter(|(name, _)| !self.knowledge.probed.contains(name))
        {
            Arc::make_mut(&mut self.knowledge).probed.insert(*name);
            self.frontier.push(probe.clone());
        }
    }

    /// Restarts the search with new roles for these call stack hashes. A role says how the search treats an operation, for example as a
    /// spin wait. If the frontier was already split, the other shards do not know the new roles, so this shard searches alone.
    fn restart_with_call_stack_roles(&mut self, roles: &[(u32, DporCallStackTreatment)]) {
        let known = &mut Arc::make_mut(&mut self.knowledge).roles;
        if roles
            .iter()
            .filter(|(key, role)| known.insert(*key, *role) != Some(*role))
            .count()
            == 0
        {
            return self.abandon_search(Obstacle::Loop);
        }
        self.frontier.retain(|_| false);
        self.frontier.push(SearchBranch::default());
        self.estimator = ExecutionCountEstimator::new(self.seed);
        self.counts = DporSearchCounters {
            runs: self.counts.runs,
            failed: self.counts.failed,
            ..DporSearchCounters::default()
        };
    }

    fn abandon_search(&mut self, obstacle: Obstacle) {
        self.counts.obstacle = Some(obstacle);
        self.frontier.retain(|_| false);
    }

    /// How far the search has come.
    pub fn progress(&self) -> Progress {
        let (counts, left) = (&self.counts, self.frontier.len() as u64);
        let is_repeated = left == 0 && self.shard.is_some_and(|shard| shard.index > 0);
        let executions = if is_repeated { 0 } else { counts.executions };
        let fewest_left = self
            .frontier
            .min_remaining_preemptions()
            .into_iter()
            .chain(counts.lost_preemptions)
            .min();
        Progress {
            executions,
            runs: counts.runs,
            targeted_runs: self.aimed_runs as u64,
            estimate: if left == 0 {
                executions
            } else {
                self.estimator.estimated_executions().max(executions + left)
            },
            is_finished: left == 0,
            preemptions: fewest_left
                .filter(|_| counts.obstacle.is_none() && counts.failed == 0)
                .and_then(|fewest| fewest.checked_sub(1)),
            diverged: counts.diverged,
            failed: counts.failed,
            obstacle: counts.obstacle,
            limits_reached: counts.reached,
            spin_loops: self
                .knowledge
                .roles
                .values()
                .filter(|role| **role == DporCallStackTreatment::Spin)
                .count() as u32,
        }
    }
}
