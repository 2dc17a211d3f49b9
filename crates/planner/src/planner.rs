//! Decides which search runs next, for one scope (a whole program or only its beginning).
//!
//! The fixed schedules come first, since they find most candidates, and then the directed runs that belong to proofs. After that, the search
//! that has cost least for its weight has the next turn. So a hunt that ends at any point has had a balanced search. Random schedules wait
//! for all others, unless a race is proven. A higher effort goes on from where the normal one is finished.

use crate::ablation::Rule;
use crate::calls::LibcCallSearch;
use crate::directed::DirectedSearch;
use crate::early_signals::EarlySignalSearch;
use crate::edge_search::EdgeSearch;
use crate::effort::{BATCH_SIZE, DirectedLimits, Effort, PlannerSettings, RunBudget, SAMPLE_RUNS};
use crate::exhaustive::ExhaustiveSearch;
use crate::freed_uses::UseAfterFreeSearch;
use crate::item::{ItemResult, RunEnd, RunSummary, Scope, WorkItem};
use crate::price::CostBudget;
use crate::random_search::LazyRandomSearch;
use crate::schedules::PauseSchedule;
use crate::search::{
    FindingsView, HuntProgress, ProgramTraits, RunLimits, SearchContext, SearchStrategy, SharedProgress,
};
use crate::stale_reads::StaleReadSearch;
use deadheat_dpor::DporExplorer;
use deadheat_model::cost::Cost;
use std::any::Any;
use std::collections::VecDeque;

/// Creates the planner's searches, each with the rule that turns it off in an ablation. Of two equally due, the earlier goes first.
fn create_searches(edges: Option<EdgeSearch>, directed: DirectedSearch, reach: EnabledSearches) -> Vec<SearchSlot> {
    let optional = |lane: SearchSlot| (reach == EnabledSearches::All).then_some(lane);
    let lanes = [
        optional(SearchSlot::new(UseAfterFreeSearch::default(), Rule::FreedUses)),
        edges.map(|edges| SearchSlot::new(edges, None)),
        Some(SearchSlot::new(directed, Rule::Directed)),
        optional(SearchSlot::new(ExhaustiveSearch::default(), Rule::Exhaustive)),
        optional(SearchSlot::new(StaleReadSearch::default(), Rule::StaleReads)),
        optional(SearchSlot::new(LibcCallSearch::default(), Rule::CallEdges)),
        optional(SearchSlot::new(EarlySignalSearch::default(), Rule::EarlySignals)),
        optional(SearchSlot::new(LazyRandomSearch::default(), Rule::Random)),
    ];
    lanes.into_iter().flatten().collect()
}

/// Selects the searches that a planner runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EnabledSearches {
    /// Only runs that are directed at race candidates.
    Candidates,
    /// Runs directed at race candidates, and tests of the conflicting operations that occur only after the beginning of a long run.
    LateEdges,
    /// All searches take part.
    All,
}

/// Work items that do not depend on each other, and so can run in parallel.
#[derive(Clone, Debug)]
pub struct WorkBatch {
    /// The work items, which are all of the same `WorkItem` variant.
    pub items: Vec<WorkItem>,
    /// The cost at which each item's run is aborted, if there is a limit.
    pub limit: Option<Cost>,
    /// Whether the items try to prove race candidates. Such runs are not charged to the search budget.
    pub is_proof: bool,
    /// The items are proofs that cannot change the test's status, so those that prove nothing are charged to the search budget.
    pub is_optional: bool,
}

/// One search, with its queued items and the cost and number of the items that it has run.
#[derive(Debug)]
struct SearchSlot {
    search: Box<dyn SearchStrategy>,
    rule: Option<Rule>,
    /// The items that the search has produced and the planner has not handed out yet.
    queue: VecDeque<WorkItem>,
    spent: Cost,
    items: u32,
}

impl SearchSlot {
    fn new(search: impl SearchStrategy, rule: impl Into<Option<Rule>>) -> SearchSlot {
        SearchSlot {
            search: Box::new(search),
            rule: rule.into(),
            queue: VecDeque::new(),
            spent: 0,
            items: 0,
        }
    }

    fn downcast<T: SearchStrategy>(&self) -> Option<&T> {
        (&*self.search as &dyn Any).downcast_ref()
    }

    fn downcast_mut<T: SearchStrategy>(&mut self) -> Option<&mut T> {
        (&mut *self.search as &mut dyn Any).downcast_mut()
    }
}

/// The state that the planner shares with every search.
#[derive(Debug)]
struct SharedSearchState {
    /// The hunt's settings, with the effort level that the planner has reached so far.
    settings: PlannerSettings,
    traits: ProgramTraits,
    scope: Scope,
    first: RunSummary,
    edge_tests: Vec<PauseSchedule>,
    recorded: Vec<PauseSchedule>,
}

impl SharedSearchState {
    fn search_context<'a>(
        &'a self,
        view: &'a FindingsView,
        allowance: RunBudget,
        others: SharedProgress,
    ) -> SearchContext<'a> {
        SearchContext {
            edge_tests: &self.edge_tests,
            recorded: &self.recorded,
            others,
            ..SearchContext::standalone(&self.settings, self.traits, view, (self.scope, &self.first), allowance)
        }
    }

    /// Stores a schedule of the edge search (which reverses conflicting operations), so that the other searches can replay it.
    fn share_schedule(&mut self, schedule: &PauseSchedule, run: &RunSummary, is_fixed: bool) {
        let kept = 2 * SAMPLE_RUNS as usize;
        if (is_fixed || schedule.is_edge_test()) && run.end != RunEnd::Stopped && self.recorded.len() < kept {
            self.recorded.push(schedule.replay_of(run));
        }
        if schedule.is_edge_test() && self.edge_tests.len() < kept {
            self.edge_tests.push(schedule.clone());
        }
    }
}

/// Chooses the runs of a hunt by giving turns to several searches, so that their costs stay in proportion to their weights.
#[derive(Debug)]
pub struct Planner {
    common: SharedSearchState,
    reach: EnabledSearches,
    lanes: Vec<SearchSlot>,
    /// The index in `lanes` of the search that supplied the latest batch of work.
    turn: usize,
    /// The progress of the earlier search that covered only the beginning of a long run.
    earlier: HuntProgress,
    has_searched_edges: bool,
    is_finished: bool,
}

impl Planner {
    /// Creates a planner from the first run of a program or of its start. For a whole long run, `beginning` has searched its start.
    pub fn new(
        settings: &PlannerSettings,
        reach: EnabledSearches,
        traits: ProgramTraits,
        (scope, first): (Scope, &RunSummary),
        beginning: Option<&Planner>,
    ) -> Planner {
        let normal = PlannerSettings {
            effort: settings.effort.min(Effort::Normal),
            ..settings.clone()
        };
        let earlier = beginning.and_then(Planner::edge_search);
        let edges = || EdgeSearch::new(&normal, scope, first, earlier, reach == EnabledSearches::LateEdges);
        let directed = DirectedSearch {
            settings: settings.clone(),
            run_cost: first.counts.cost_no_detector(),
            tries_singly: false,
        };
        Planner {
            lanes: create_searches((reach != EnabledSearches::Candidates).then(edges), directed, reach),
            common: SharedSearchState {
                settings: normal,
                traits,
                scope,
                first: first.clone(),
                edge_tests: Vec::new(),
                recorded: Vec::new(),
            },
            reach,
            turn: 0,
            earlier: beginning.map_or_else(HuntProgress::default, |planner| {
                planner.progress(&FindingsView::default())
            }),
            has_searched_edges: false,
            is_finished: false,
        }
    }

    fn edge_search(&self) -> Option<&EdgeSearch> {
        self.lanes.iter().find_map(SearchSlot::downcast)
    }

    fn directed_search(&self) -> &DirectedSearch {
        (self.lanes.iter().find_map(SearchSlot::downcast)).expect("every planner directs runs")
    }

    fn directed_search_mut(&mut self) -> &mut DirectedSearch {
        (self.lanes.iter_mut().find_map(SearchSlot::downcast_mut)).expect("every planner directs runs")
    }

    /// Continues the exhaustive search of an earlier hunt. `spent` is what that search has cost so far.
    pub fn resume_explorer(&mut self, explorer: DporExplorer, spent: Cost) {
        if let Some(lane) = self
            .lanes
            .iter_mut()
            .find(|lane| lane.downcast::<ExhaustiveSearch>().is_some())
        {
            (lane.search, lane.spent) = (Box::new(ExhaustiveSearch::from_explorer(explorer)), spent);
        }
    }

    /// Takes out the state of the exhaustive search and its cost so far, so that a later hunt can resume it.
    pub fn take_explorer(&mut self) -> Option<(DporExplorer, Cost)> {
        let take =
            |lane: &mut SearchSlot| Some((lane.downcast_mut::<ExhaustiveSearch>()?.explorer.take()?, lane.spent));
        self.lanes.iter_mut().find_map(take)
    }

    /// How far the exhaustive search has come, if it has begun.
    pub fn exhaustive_progress(&self) -> Option<deadheat_dpor::Progress> {
        self.lanes
            .iter()
            .find_map(SearchSlot::downcast::<ExhaustiveSearch>)?
            .progress()
    }

    /// How much of the program this planner's runs execute (all of it or its beginning), and the first such run.
    pub fn scope_and_first_run(&self) -> (Scope, &RunSummary) {
        (self.common.scope, &self.common.first)
    }

    /// Whether all the runs that the chosen effort level asks for have been made, on the whole program.
    pub fn is_finished(&self) -> bool {
        self.is_finished && self.common.scope == Scope::Whole
    }

    /// Whether the fixed schedules, which open the search that reverses conflicting operations, have run. True without that search.
    pub fn has_run_initial_set(&self) -> bool {
        self.edge_search().is_none_or(EdgeSearch::has_run_initial_set)
    }

    /// Whether this planner has an edge search, which runs a few fixed schedules and then tries to reverse conflicting operations.
    pub fn has_edge_search(&self) -> bool {
        self.edge_search().is_some()
    }

    /// Whether runs are left that try for the first time to reverse an edge (two conflicting operations of different threads).
    pub fn has_untested_edges(&self) -> bool {
        self.edge_search().is_some_and(EdgeSearch::has_initial_work)
    }

    /// The total cost of this planner's searches.
    pub fn spent_cost(&self) -> Cost {
        self.lanes.iter().map(|lane| lane.spent).sum()
    }

    /// Updates this planner's copy of the progress of `beginning`, the planner that searches the start of the long run.
    pub fn copy_progress_from(&mut self, beginning: &Planner) {
        self.earlier = beginning.progress(&FindingsView::default());
    }

    /// The limit on the number of runs that prove and explain findings.
    pub fn proven_race_budget(&self, view: &FindingsView) -> RunBudget {
        match self.common.scope {
            Scope::Whole => self.directed_search().proven_race_budget(view),
            _ => self.run_limits(view).watching,
        }
    }

    /// The limits on the runs whose schedule is directed at a race candidate to make it happen.
    pub fn directed_limits(&self, view: &FindingsView) -> DirectedLimits {
        self.directed_search().directed_limits(view)
    }

    /// The run limit for race candidates that passing an object under a lock may order. None until the edge search has resolved most.
    pub fn hand_off_race_budget(&mut self) -> Option<RunBudget> {
        self.has_searched_edges |= self
            .edge_search()
            .is_none_or(|edges| edges.is_finished(&self.common.settings));
        (self.has_searched_edges && self.common.scope == Scope::Whole)
            .then(|| self.run_limits(&FindingsView::default()).directed)
    }

    fn run_limits(&self, view: &FindingsView) -> RunLimits {
        let (SharedSearchState { settings, scope, .. }, directed) = (&self.common, self.directed_search());
        let mut others = SharedProgress {
            is_finished: self.is_finished,
            ..SharedProgress::default()
        };
        (self.lanes.iter()).for_each(|lane| lane.search.share_progress(lane.items, &mut others));
        let without_edges =
            |settings: &PlannerSettings| match settings.effort == Effort::Quick && !settings.has_fixed_tries {
                true => RunBudget::Limited(1),
                false => settings.run_budget(directed.run_cost),
            };
        let (detecting, watching, directed) = match self.edge_search() {
            None => (
                without_edges(settings),
                without_edges(settings),
                without_edges(&directed.settings),
            ),
            Some(edges) => {
                let watching = match scope {
                    // A race that is new to the suite deserves a search for its failures, whatever share of the edges is background.
                    Scope::Whole if view.races > 0 => settings.run_budget(edges.price.1.max(view.proof_cost)),
                    Scope::Whole => edges.run_budget(settings, edges.price.1.max(view.proof_cost)),
                    _ => edges.run_budget(settings, edges.price.1),
                };
                (
                    edges.run_budget(settings, edges.price.0),
                    watching,
                    edges.directed_run_budget(&directed.settings),
                )
            }
        };
        RunLimits {
            detecting,
            watching,
            directed,
            follows_beginning: *scope == Scope::Whole && self.common.first.is_long(),
            others,
        }
    }

    /// Chooses the search that runs next and fills its queue. Returns its index in `lanes`, or `None` if no search has work.
    fn choose_search(&mut self, view: &FindingsView) -> Option<usize> {
        let (allowances, has_begun, common) = (self.run_limits(view), self.has_run_initial_set(), &self.common);
        let mut order = Vec::from_iter(self.lanes.iter_mut().enumerate());
        order.retain(|(_, lane)| lane.rule.is_none_or(|rule| common.settings.enables_rule(rule)));
        order.sort_by_cached_key(|(_, lane)| {
            let time =
                (lane.spent + common.first.counts.cost_with_detector()).checked_div(lane.search.budget_weight(view));
            (
                has_begun || lane.downcast::<EdgeSearch>().is_none(),
                time.unwrap_or(Cost::MAX),
            )
        });
        order.into_iter().find_map(|(index, lane)| {
            if lane.queue.is_empty() {
                let context = common.search_context(view, lane.search.run_limit(&allowances), allowances.others);
                lane.queue = lane.search.next_items(&context).into();
            }
            (!lane.queue.is_empty()).then_some(index)
        })
    }

    /// Raises the effort level to the requested one, or else marks its work as done, which allows extra runs. False if both have happened.
    fn raise_effort(&mut self) -> bool {
        let wanted = self.directed_search().settings.effort;
        if self.common.scope != Scope::Whole || self.common.settings.effort == wanted {
            return !std::mem::replace(&mut self.is_finished, true);
        }
        self.common.settings.effort = wanted;
        true
    }

    /// The next batch; `None` when no work or no budget is left. The results of the last batch must have been applied.
    pub fn next_batch(&mut self, view: &FindingsView, purse: &mut CostBudget) -> Option<WorkBatch> {
        if let Some(proofs) = self.proof_batch(view, purse).filter(|_| self.has_run_initial_set()) {
            return Some(proofs);
        }
        self.directed_search_mut().tries_singly = purse.remaining().is_some();
        let turn = loop {
            match self.choose_search(view) {
                Some(turn) => break turn,
                None if purse.is_closed() || self.reach == EnabledSearches::LateEdges => {
                    purse.close();
                    return None;
                }
                None if self.raise_effort() => {}
                None => return None,
            }
        };
        let all_items: u32 = self.lanes.iter().map(|lane| lane.items).sum();
        let lane = &mut self.lanes[turn];
        let usual = self.common.first.counts.run_cost(lane.search.has_detection_cost());
        if !purse.can_afford(lane.spent.checked_div(lane.items.into()).unwrap_or(usual)) {
            return self.proof_batch(view, purse);
        }
        // With a limit, each run may have all that is left, so they are made one by one. Otherwise turns grow, which keeps many workers busy.
        self.turn = turn;
        let size = match purse.remaining() {
            Some(_) => 1,
            None => lane.queue.len().min(BATCH_SIZE.max(all_items / BATCH_SIZE) as usize),
        };
        Some(WorkBatch {
            items: lane.queue.drain(..size).collect(),
            limit: purse.remaining(),
            is_proof: false,
            is_optional: false,
        })
    }

    /// The next batch of runs that are directed at race candidates in order to prove them, if any are due.
    pub fn proof_batch(&self, view: &FindingsView, purse: &CostBudget) -> Option<WorkBatch> {
        let is_due = self.common.scope == Scope::Whole && !view.open.is_empty();
        let left = purse.remaining().filter(|_| view.has_failing_race);
        let allowances = is_due.then(|| self.run_limits(view))?;
        let context = self.common.search_context(view, allowances.directed, allowances.others);
        let mut items = self.directed_search().next_proof_runs(&context, left == Some(0));
        // The purse can refuse only the next batch.
        items.truncate(if left.is_some() { 1 } else { items.len() });
        (!items.is_empty()).then_some(WorkBatch {
            items,
            limit: None,
            is_proof: true,
            is_optional: left.is_some(),
        })
    }

    /// Records the results of the first items of a batch, and charges their cost to the budget.
    pub fn apply_results(&mut self, batch: &WorkBatch, results: &[ItemResult], purse: &mut CostBudget) {
        if batch.is_optional {
            purse.charge(results.iter().map(|result| result.cost).sum());
        }
        for (item, result) in batch.items.iter().zip(results).filter(|_| !batch.is_proof) {
            purse.charge_item(result);
            if result.run.end == RunEnd::Cut {
                return;
            }
            let (has_begun, lane) = (self.has_run_initial_set(), &mut self.lanes[self.turn]);
            let is_fixed = !has_begun || lane.items < crate::schedules::FIXED_SCHEDULES;
            lane.search.apply_result(&self.common.settings, item, result);
            (lane.spent, lane.items) = (lane.spent + result.cost, lane.items + 1);
            if let (WorkItem::Detect { schedule, .. }, Some(edges)) = (item, lane.downcast::<EdgeSearch>()) {
                self.directed_search_mut().run_cost = edges.price.1;
                self.common.share_schedule(schedule, &result.run, is_fixed);
            }
        }
    }

    /// The progress of the hunt, including that of the earlier search of a long run's beginning.
    pub fn progress(&self, view: &FindingsView) -> HuntProgress {
        let (allowances, mut progress) = (self.run_limits(view), self.earlier.clone());
        (progress.is_finished, progress.executions) = (self.is_finished(), None);
        for SearchSlot { search, .. } in &self.lanes {
            search.add_coverage(
                &self
                    .common
                    .search_context(view, search.run_limit(&allowances), allowances.others),
                &mut progress,
            );
        }
        progress.has_tested_all = progress.is_quiet && progress.untested == 0;
        progress
    }
}
