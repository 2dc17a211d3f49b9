//! The executor is the only way to start a run. Every search and proof asks it for runs. It charges their cost to an account, cuts them off
//! at a cost limit, and spreads them over parallel jobs.
//!
//! The functions of [`Stage`] that start a process are private to its module. Other modules reach them only through this file.

use super::{Begin, Run, RunError, Stage, workers};
use crate::outcome::log::Log;
use crate::run::isolation::Isolation;
use deadheat_model::cost::Cost;
use deadheat_wire::plan::{Mode, Plan, Policy};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The fixed cost of any run: the tool's work to start it and to read its records.
const FIXED_COST_PER_RUN: Cost = 350;

/// The cost of a run under this plan, in percent of the cost computed from its counts. Stale reads need the history of each atomic
/// variable, and a run that monitors single statements must patch them.
fn cost_factor_percent(plan: &Plan) -> u64 {
    match plan.mode {
        _ if plan.extension.weak.is_some() => 200,
        Mode::Granules { .. } | Mode::ReadsFromGranules { .. } | Mode::Schedule => 100,
        _ => 150,
    }
}

/// Adds up the estimated cost of the runs that are charged to it, such as those of one search, and can limit the cost of the next run.
#[derive(Debug, Default)]
pub struct Account {
    spent: AtomicU64,
    /// The cost at which the next run is cut off, or 0 for no limit.
    limit: AtomicU64,
}

impl Account {
    /// An account whose first run is cut off at the cost `limit`. Later runs examine what the first has shown, so they have no limit.
    pub fn with_first_run_limit(limit: Option<Cost>) -> Account {
        Account {
            limit: limit.map_or(0, |limit| limit.max(1)).into(),
            ..Account::default()
        }
    }

    /// Adds the cost of a run, or of other work, to the total of this account.
    pub fn add_cost(&self, cost: Cost) {
        self.spent.fetch_add(cost, Relaxed);
    }

    /// The total cost of the runs and other work charged to this account so far.
    pub fn total_cost(&self) -> Cost {
        self.spent.load(Relaxed)
    }
}

/// Starts the runs of one program, charges their cost to an optional account, and adds their signs (symptoms) to an optional log.
#[derive(Clone, Copy, Debug)]
pub struct Executor<'a> {
    stage: &'a Stage,
    account: Option<&'a Account>,
    log: Option<&'a Log>,
}

impl Stage {
    /// An executor without an account or a log: no search is charged for its runs, and the caller examines their results itself.
    pub fn executor(&self) -> Executor<'_> {
        Executor {
            stage: self,
            account: None,
            log: None,
        }
    }
}

impl std::ops::Deref for Executor<'_> {
    type Target = Stage;

    fn deref(&self) -> &Stage {
        self.stage
    }
}

impl<'a> Executor<'a> {
    /// An executor whose runs are charged to this account.
    pub fn with_cost_account(self, account: &'a Account) -> Executor<'a> {
        Executor {
            account: Some(account),
            ..self
        }
    }

    /// A copy of this executor that adds the symptoms seen in its runs, such as crashes and deadlocks, to `log`.
    pub fn logging(self, log: &'a Log) -> Executor<'a> {
        Executor { log: Some(log), ..self }
    }

    /// An executor for another stage (set of run conditions) of the same program. It keeps the log, but has no account.
    pub(crate) fn on(self, stage: &'a Stage) -> Executor<'a> {
        Executor {
            stage,
            account: None,
            ..self
        }
    }

    /// Adds the symptoms that a run has shown (crashes, deadlocks and the like) to the executor's log, if it has one, marked as found by a
    /// search. See [`Log::submit`].
    pub fn submit(self, plan: &Plan, run: &Run) {
        self.log.iter().for_each(|log| log.submit(plan, run));
    }

    /// Learns which uses of freed blocks also occur under the default schedule, at the code that this plan monitors, including the
    /// start-up.
    pub(crate) fn learn_default_schedule_freed_uses(self, plan: &Plan) -> Result<(), RunError> {
        self.learn_ordinary_uses(plan, self.log)
    }

    /// Adds a cost, such as that of the tool's own work on a run, to the executor's account, if it has one.
    pub fn charge_cost(self, cost: Cost) {
        self.account.iter().for_each(|account| account.add_cost(cost));
    }

    fn charge_for_run(self, plan: &Plan, run: Result<Run, RunError>) -> Result<Run, RunError> {
        let records = match &run {
            Ok(run) => &run.records,
            Err(RunError::Cut(run)) => &run.records,
            Err(_) => return run,
        };
        let cost = FIXED_COST_PER_RUN
            + records
                .cost(plan.mode.detects())
                .saturating_mul(cost_factor_percent(plan))
                / 100;
        self.charge_cost(cost);
        self.total.add_cost(cost);
        run
    }

    /// Runs the program under a plan, and fails unless the runtime was in control. Uses of freed blocks that also occur under the default
    /// schedule are listed separately in the run's records.
    pub fn run(self, plan: &Plan) -> Result<Run, RunError> {
        let mut given = self.given(plan);
        if let Some(limit @ 1..) = self.account.map(|account| account.limit.swap(0, Relaxed)) {
            given.extension.third.max_cost =
                (limit.saturating_sub(FIXED_COST_PER_RUN) / cost_factor_percent(plan) * 100).max(1);
        }
        self.charge_for_run(plan, self.run_with(plan, given, Begin::Anywhere, self.log))
    }

    /// Runs the program under a plan like `run`, but returns `None` if the program has ended before the runtime started.
    pub fn try_run(self, plan: &Plan) -> Result<Option<Run>, RunError> {
        match self.run(plan) {
            Err(RunError::NoRuntime(_)) => Ok(None),
            run => run.map(Some),
        }
    }

    /// [`Executor::run`] in a fresh process with kernel threads, so that a finding does not depend on how other runs are made.
    pub fn repeat(self, plan: &Plan) -> Result<Run, RunError> {
        self.charge_for_run(plan, self.run_with(plan, self.given(plan), Begin::Fresh, self.log))
    }

    /// Runs the program natively, without a plan. If its input fixes random numbers or the time, a run under the default schedule is made
    /// instead.
    pub fn run_natively(self) -> Result<Run, RunError> {
        let _turn = self.shared_files.take_turn();
        let plan = self.given(&Plan::new(Mode::Schedule, Policy::Fifo));
        if self.program.chosen.values.is_empty() {
            return self.charge_for_run(&plan, self.start(None));
        }
        let mut run = self.charge_for_run(&plan, self.start(Some(&plan)))?;
        self.judge_scenario(&mut run, &plan.values);
        Ok(run)
    }

    /// Does independent jobs, up to `count` at once if their runs cannot disturb each other. See [`workers::map`]. Each job gets an
    /// executor, whose runs are added to the log in the order of the jobs.
    pub fn map<T: Send, R: Send>(
        self,
        count: usize,
        jobs: Vec<T>,
        stop: &(dyn Fn() -> bool + Sync),
        work: impl Fn(Executor<'_>, T) -> R + Sync,
    ) -> Vec<R> {
        let is_alone = matches!(self.isolation, Isolation::Shared(_))
            || !self.isolation.own_network() && self.program.listens()
            || self.shared_file().is_some();
        let stop = || self.stopped() || stop();
        let done = workers::map(if is_alone { 1 } else { count }, jobs, &stop, |job| {
            let log = Log::default();
            let result = work(self.log.map_or(self, |_| self.logging(&log)), job);
            (result, log.take())
        });
        let (results, entries): (Vec<R>, Vec<_>) = done.into_iter().unzip();
        if let Some(log) = self.log {
            entries.into_iter().for_each(|entries| log.append_entries(entries));
        }
        results
    }
}
