//! How many runs the exhaustive search gets.
//!
//! The exhaustive effort gives it all that it needs. The others give small programs half an allowance, in which the executions with few preemptions
//! come first, and then go on only while the estimate says that it will finish. Otherwise the other half goes to runs that aim at
//! intermediate values.

use crate::effort::{Allowance, BATCH, Effort, FINITE_ALLOWANCES, SAMPLE, Settings};
use crate::item::{Item, Observation, Scope};
use crate::search::{Context, Others, Progress, Search, View};
use deadheat_dpor::{Bounds, Explorer, Job, Progress as Executions};
use deadheat_model::cost::Cost;

/// The search that enumerates a program's executions with partial order reduction, as far as its share of the runs allows.
#[derive(Debug, Default)]
pub(crate) struct ExhaustiveSearch {
    pub explorer: Option<Explorer>,
    /// The total cost of analysing the logs of this search's runs.
    analysis: Cost,
}

impl Search for ExhaustiveSearch {
    fn weight(&self, _: &View) -> u64 {
        3
    }

    fn inform(&self, _: u32, others: &mut Others) {
        let all = self.progress().filter(Executions::is_exhaustive);
        let is_whole = |all: &Executions| all.spin_loops == 0 && all.reached == Default::default();
        (others.has_made_all, others.executions) = (all.is_some(), all.filter(is_whole).map(|all| all.executions));
    }

    fn add_coverage(&self, _: &Context<'_>, progress: &mut Progress) {
        progress.executions = self.progress();
    }

    fn next(&mut self, context: &Context<'_>) -> Vec<Item> {
        let Context {
            settings,
            first,
            allowance,
            ..
        } = *context;
        let is_small = first.counts.steps <= Scope::BEGINNING_STEPS
            && first.counts.threads <= BATCH.into()
            && allowance.runs() >= BATCH;
        let is_possible = context.traits.can_enumerate && context.scope == Scope::Whole;
        if !is_possible || context.view.fails_test || !is_small && settings.effort != Effort::Exhaustive {
            return Vec::new();
        }
        let bounds = Bounds {
            model: settings.memory_model,
            spurious: settings.max_spurious,
        };
        // All shards must begin with the same runs.
        let seed = if settings.shard.is_some() { 0 } else { settings.seed };
        let explorer = self
            .explorer
            .get_or_insert_with(|| Explorer::new(bounds, seed, settings.shard));
        let progress = explorer.progress();
        // These runs failed without becoming a finding of their own, as those with a long stall do.
        if progress.failed >= (SAMPLE / 2).into() {
            return Vec::new();
        }
        // The analyses have an allowance of their own.
        let analyses = Allowance::usual(self.analysis / progress.runs.max(1));
        let runs = allowance.runs().min(analyses.runs()).into();
        due_jobs(explorer, settings, runs)
            .into_iter()
            .map(Item::Execute)
            .collect()
    }

    fn apply(&mut self, _: &Settings, item: &Item, result: &Observation) {
        if let (Item::Execute(job), Some(explorer), Some(expansion)) = (item, &mut self.explorer, &result.expansion) {
            explorer.apply(job, expansion);
            self.analysis += expansion.cost;
        }
    }
}

impl ExhaustiveSearch {
    pub fn resumed(explorer: Explorer) -> ExhaustiveSearch {
        ExhaustiveSearch {
            explorer: Some(explorer),
            analysis: 0,
        }
    }

    pub fn progress(&self) -> Option<Executions> {
        self.explorer.as_ref().map(Explorer::progress)
    }
}

fn due_jobs(explorer: &mut Explorer, settings: &Settings, allowance: u64) -> Vec<Job> {
    let (factor, allowances) = (u64::from(settings.effort.table().factor), u64::from(FINITE_ALLOWANCES));
    let (progress, runs) = (explorer.progress(), factor * allowance);
    let share = runs / 2;
    let is_promising = progress.diverged == 0 && progress.failed == 0 && progress.estimate <= allowances * runs;
    let goes_on = progress.runs < share || is_promising && progress.runs < 2 * allowances * runs;
    let is_unlimited = settings.effort == Effort::Exhaustive;
    if !is_unlimited
        && settings
            .max_optional_runs
            .is_some_and(|max| progress.runs + progress.aimed_runs >= max.into())
    {
        return Vec::new();
    }
    let aimed = match goes_on || progress.is_finished {
        true => Vec::new(),
        false => explorer.aimed_jobs(share.saturating_sub(progress.aimed_runs).min(BATCH.into()) as usize),
    };
    if aimed.is_empty() && (goes_on || is_unlimited) {
        explorer.jobs()
    } else {
        aimed
    }
}
