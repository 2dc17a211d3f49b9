//! How many runs the exhaustive search gets.
//!
//! At the exhaustive effort level it gets all the runs that it needs. Other levels give small programs half of their run limit, in which
//! the executions with few preemptions come first, and then go on only while the estimate says that the search will finish. Otherwise the
//! other half goes to runs that try to make a read see an intermediate value.

use crate::effort::{BATCH_SIZE, Effort, FINITE_BUDGET_FACTOR, PlannerSettings, RunBudget, SAMPLE_RUNS};
use crate::item::{ItemResult, Scope, WorkItem};
use crate::search::{FindingsView, HuntProgress, SearchContext, SearchStrategy, SharedProgress};
use deadheat_dpor::{DporExplorer, DporJob, EnumerationBounds, Progress as Executions};
use deadheat_model::cost::Cost;

/// The search that enumerates a program's executions with partial order reduction, as far as its share of the runs allows.
#[derive(Debug, Default)]
pub(crate) struct ExhaustiveSearch {
    pub explorer: Option<DporExplorer>,
    /// The total cost of analysing the logs of this search's runs.
    analysis: Cost,
}

impl SearchStrategy for ExhaustiveSearch {
    fn budget_weight(&self, _: &FindingsView) -> u64 {
        3
    }

    fn share_progress(&self, _: u32, others: &mut SharedProgress) {
        let all = self.progress().filter(Executions::is_exhaustive);
        let is_whole = |all: &Executions| all.spin_loops == 0 && all.limits_reached == Default::default();
        (others.has_made_all, others.executions) = (all.is_some(), all.filter(is_whole).map(|all| all.executions));
    }

    fn add_coverage(&self, _: &SearchContext<'_>, progress: &mut HuntProgress) {
        progress.executions = self.progress();
    }

    fn next_items(&mut self, context: &SearchContext<'_>) -> Vec<WorkItem> {
        let SearchContext {
            settings,
            first,
            allowance,
            ..
        } = *context;
        let is_small = first.counts.steps <= Scope::BEGINNING_STEPS
            && first.counts.threads <= BATCH_SIZE.into()
            && allowance.max_runs() >= BATCH_SIZE;
        let is_possible = context.traits.can_enumerate && context.scope == Scope::Whole;
        if !is_possible || context.view.fails_test || !is_small && settings.effort != Effort::Exhaustive {
            return Vec::new();
        }
        let bounds = EnumerationBounds {
            model: settings.memory_model,
            spurious: settings.max_spurious,
        };
        // All shards must begin with the same runs.
        let seed = if settings.shard.is_some() { 0 } else { settings.seed };
        let explorer = self
            .explorer
            .get_or_insert_with(|| DporExplorer::new(bounds, seed, settings.shard));
        let progress = explorer.progress();
        // These runs failed without becoming a finding of their own, as those with a long stall do.
        if progress.failed >= (SAMPLE_RUNS / 2).into() {
            return Vec::new();
        }
        // The analyses have an allowance of their own.
        let analyses = RunBudget::normal_for(self.analysis / progress.runs.max(1));
        let runs = allowance.max_runs().min(analyses.max_runs()).into();
        next_explorer_jobs(explorer, settings, runs)
            .into_iter()
            .map(WorkItem::Execute)
            .collect()
    }

    fn apply_result(&mut self, _: &PlannerSettings, item: &WorkItem, result: &ItemResult) {
        if let (WorkItem::Execute(job), Some(explorer), Some(expansion)) = (item, &mut self.explorer, &result.expansion)
        {
            explorer.apply_job_result(job, expansion);
            self.analysis += expansion.cost;
        }
    }
}

impl ExhaustiveSearch {
    pub fn from_explorer(explorer: DporExplorer) -> ExhaustiveSearch {
        ExhaustiveSearch {
            explorer: Some(explorer),
            analysis: 0,
        }
    }

    pub fn progress(&self) -> Option<Executions> {
        self.explorer.as_ref().map(DporExplorer::progress)
    }
}

fn next_explorer_jobs(explorer: &mut DporExplorer, settings: &PlannerSettings, allowance: u64) -> Vec<DporJob> {
    let (factor, allowances) = (
        u64::from(settings.effort.limits().factor),
        u64::from(FINITE_BUDGET_FACTOR),
    );
    let (progress, runs) = (explorer.progress(), factor * allowance);
    let share = runs / 2;
    let is_promising = progress.diverged == 0 && progress.failed == 0 && progress.estimate <= allowances * runs;
    let goes_on = progress.runs < share || is_promising && progress.runs < 2 * allowances * runs;
    let is_unlimited = settings.effort == Effort::Exhaustive;
    if !is_unlimited
        && settings
            .max_optional_runs
            .is_some_and(|max| progress.runs + progress.targeted_runs >= max.into())
    {
        return Vec::new();
    }
    let aimed = match goes_on || progress.is_finished {
        true => Vec::new(),
        false => explorer.targeted_jobs(share.saturating_sub(progress.targeted_runs).min(BATCH_SIZE.into()) as usize),
    };
    if aimed.is_empty() && (goes_on || is_unlimited) {
        explorer.next_job_batch()
    } else {
        aimed
    }
}
