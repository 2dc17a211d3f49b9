//! Decides which search runs next, for one scope (a whole program or only its beginning).
//!
//! The fixed schedules come first, since they find most candidates, and then the directed runs that belong to proofs. After that, the search
//! that has cost least for its weight has the next turn. So a hunt that ends at any point has had a balanced search. Random schedules wait
//! for all others, unless a race is proven. A higher effort goes on from where the normal one is finished.

use crate::ablation::Rule;
use crate::calls::CallEdges;
use crate::directed::Directed;
use crate::early_signals::EarlySignals;
use crate::edge_search::EdgeSearch;
use crate::effort::{Allowance, BATCH, Effort, SAMPLE, Settings, Tries};
use crate::exhaustive::ExhaustiveSearch;
use crate::freed_uses::FreedUses;
use crate::item::{Item, Observation, RunEnd, RunSummary, Scope};
use crate::price::Purse;
use crate::random_search::RandomSchedules;
use crate::schedules::Schedule;
use crate::search::{Allowances, Context, Others, Progress, Search, Traits, View};
use crate::stale_reads::StaleReads;
use deadheat_dpor::Explorer;
use deadheat_model::cost::Cost;
use std::any::Any;
use std::collections::VecDeque;

/// The searches that take part, each with the rule that turns it off in an ablation. Of two that are equally due, the earlier goes first.
fn searches(edges: Option<EdgeSearch>, directed: Directed, reach: Reach) -> Vec<Lane> {
    let optional = |lane: Lane| (reach == Reach::All).then_some(lane);
    let lanes = [
        optional(Lane::new(FreedUses::default(), Rule::FreedUses)),
        edges.map(|edges| Lane::new(edges, None)),
        Some(Lane::new(directed, Rule::Directed)),
        optional(Lane::new(ExhaustiveSearch::default(), Rule::Exhaustive)),
        optional(Lane::new(StaleReads::default(), Rule::StaleReads)),
        optional(Lane::new(CallEdges::default(), Rule::CallEdges)),
        optional(Lane::new(EarlySignals::default(), Rule::EarlySignals)),
        optional(Lane::new(RandomSchedules::default(), Rule::Random)),
    ];
    lanes.into_iter().flatten().collect()
}

/// Selects the searches that a planner runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Only runs that are directed at race candidates.
    Candidates,
    /// Directed runs, and tests of the edges that do not occur in the beginning of a long run.
    LateEdges,
    /// All searches take part.
    All,
}

/// Work items that do not depend on each other, and so can run in parallel.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The work items, which are all of the same `Item` variant.
    pub items: Vec<Item>,
    /// The cost at which each item's run is aborted, if there is a limit.
    pub limit: Option<Cost>,
    /// The items are part of proofs, so they are not charged to the search budget.
    pub is_proof: bool,
    /// The items are proofs that cannot change the test's status, so those that prove nothing are charged to the search budget.
    pub is_optional: bool,
}

/// One search, with its queued items and the cost and number of the items that it has run.
#[derive(Debug)]
struct Lane {
    search: Box<dyn Search>,
    rule: Option<Rule>,
    /// The items that the search has produced and the planner has not handed out yet.
    queue: VecDeque<Item>,
    spent: Cost,
    items: u32,
}

impl Lane {
    fn new(search: impl Search, rule: impl Into<Option<Rule>>) -> Lane {
        Lane {
            search: Box::new(search),
            rule: rule.into(),
            queue: VecDeque::new(),
            spent: 0,
            items: 0,
        }
    }

    fn get<T: Search>(&self) -> Option<&T> {
        (&*self.search as &dyn Any).downcast_ref()
    }

    fn get_mut<T: Search>(&mut self) -> Option<&mut T> {
        (&mut *self.search as &mut dyn Any).downcast_mut()
    }
}

/// The state that the planner shares with every search.
#[derive(Debug)]
struct Common {
    /// The hunt's settings, with the effort level that the planner has reached so far.
    settings: Settings,
    traits: Traits,
    scope: Scope,
    first: RunSummary,
    edge_tests: Vec<Schedule>,
    recorded: Vec<Schedule>,
}

impl Common {
    fn context<'a>(&'a self, view: &'a View, allowance: Allowance, others: Others) -> Context<'a> {
        Context {
            edge_tests: &self.edge_tests,
            recorded: &self.recorded,
            others,
            ..Context::alone(&self.settings, self.traits, view, (self.scope, &self.first), allowance)
        }
    }

    /// Keeps a schedule of the edge search for the other searches.
    fn keep(&mut self, schedule: &Schedule, run: &RunSummary, is_fixed: bool) {
        let kept = 2 * SAMPLE as usize;
        if (is_fixed || schedule.tests_edges()) && run.end != RunEnd::Stopped && self.recorded.len() < kept {
            self.recorded.push(schedule.as_recorded(run));
        }
        if schedule.tests_edges() && self.edge_tests.len() < kept {
            self.edge_tests.push(schedule.clone());
        }
    }
}

/// Chooses the runs of a hunt by giving turns to several searches, so that their costs stay in proportion to their weights.
#[derive(Debug)]
pub struct Planner {
    common: Common,
    reach: Reach,
    lanes: Vec<Lane>,
    /// The index in `lanes` of the search whose turn it is.
    turn: usize,
    /// The progress of the earlier search that covered only the beginning of a long run.
    earlier: Progress,
    has_searched_edges: bool,
    is_finished: bool,
}

impl Planner {
    /// Creates a planner from a scope's first run. For the whole of a long run, `beginning` is the planner that searched its start.
    pub fn new(
        settings: &Settings,
        reach: Reach,
        traits: Traits,
        (scope, first): (Scope, &RunSummary),
        beginning: Option<&Planner>,
    ) -> Planner {
        let normal = Settings {
            effort: settings.effort.min(Effort::Normal),
            ..settings.clone()
        };
        let earlier = beginning.and_then(Planner::edges);
        let edges = || EdgeSearch::new(&normal, scope, first, earlier, reach == Reach::LateEdges);
        let directed = Directed {
            settings: settings.clone(),
            price: first.counts.plain_cost(),
            tries_singly: false,
        };
        Planner {
            lanes: searches((reach != Reach::Candidates).then(edges), directed, reach),
            common: Common {
                settings: normal,
                traits,
                scope,
                first: first.clone(),
                edge_tests: Vec::new(),
                recorded: Vec::new(),
            },
            reach,
            turn: 0,
            earlier: beginning.map_or_else(Progress::default, |planner| planner.progress(&View::default())),
            has_searched_edges: false,
            is_finished: false,
        }
    }

    fn edges(&self) -> Option<&EdgeSearch> {
        self.lanes.iter().find_map(Lane::get)
    }

    fn directed(&self) -> &Directed {
        (self.lanes.iter().find_map(Lane::get)).expect("every planner directs runs")
    }

    fn directed_mut(&mut self) -> &mut Directed {
        (self.lanes.iter_mut().find_map(Lane::get_mut)).expect("every planner directs runs")
    }

    /// Continues the exhaustive search of an earlier hunt. `spent` is what that search has cost so far.
    pub fn resume(&mut self, explorer: Explorer, spent: Cost) {
        if let Some(lane) = self
            .lanes
            .iter_mut()
            .find(|lane| lane.get::<ExhaustiveSearch>().is_some())
        {
            (lane.search, lane.spent) = (Box::new(ExhaustiveSearch::resumed(explorer)), spent);
        }
    }

    /// Takes out the state of the exhaustive search and its cost so far, so that a later hunt can resume it.
    pub fn take_explorer(&mut self) -> Option<(Explorer, Cost)> {
        let take = |lane: &mut Lane| Some((lane.get_mut::<ExhaustiveSearch>()?.explorer.take()?, lane.spent));
        self.lanes.iter_mut().find_map(take)
    }

    /// How far the exhaustive search has come, if it has begun.
    pub fn executions(&self) -> Option<deadheat_dpor::Progress> {
        self.lanes.iter().find_map(Lane::get::<ExhaustiveSearch>)?.progress()
    }

    /// The planner's scope, and the first run made in that scope.
    pub fn first(&self) -> (Scope, &RunSummary) {
        (self.common.scope, &self.common.first)
    }

    /// Whether the work that the effort asks for is done.
    pub fn is_finished(&self) -> bool {
        self.is_finished && self.common.scope == Scope::Whole
    }

    /// Whether the fixed schedules, with which every edge search starts, have run. True if there is no edge search.
    pub fn has_begun(&self) -> bool {
        self.edges().is_none_or(EdgeSearch::has_begun)
    }

    /// Whether this planner has an edge search, which runs the fixed schedules and the tests of edges.
    pub fn has_edge_search(&self) -> bool {
        self.edges().is_some()
    }

    /// Whether runs are left that test edges for the first time.
    pub fn has_open_edges(&self) -> bool {
        self.edges().is_some_and(EdgeSearch::has_open_edges)
    }

    /// The total cost of this planner's searches.
    pub fn spent(&self) -> Cost {
        self.lanes.iter().map(|lane| lane.spent).sum()
    }

    /// Updates this planner's copy of the progress of `beginning`, the planner that searches the start of the long run.
    pub fn follow(&mut self, beginning: &Planner) {
        self.earlier = beginning.progress(&View::default());
    }

    /// The limit on the number of runs that prove and explain findings.
    pub fn proof_allowance(&self, view: &View) -> Allowance {
        match self.common.scope {
            Scope::Whole => self.directed().proof_allowance(view),
            _ => self.allowances(view).watching,
        }
    }

    /// The limits of directed runs.
    pub fn tries(&self, view: &View) -> Tries {
        self.directed().tries(view)
    }

    /// The limit on directed runs at candidates that a hand-off may order. None until the edge search, which resolves most, is done.
    pub fn hand_off_allowance(&mut self) -> Option<Allowance> {
        self.has_searched_edges |= self
            .edges()
            .is_none_or(|edges| edges.is_finished(&self.common.settings));
        (self.has_searched_edges && self.common.scope == Scope::Whole)
            .then(|| self.allowances(&View::default()).directed)
    }

    fn allowances(&self, view: &View) -> Allowances {
        let (Common { settings, scope, .. }, directed) = (&self.common, self.directed());
        let mut others = Others {
            is_finished: self.is_finished,
            ..Others::default()
        };
        (self.lanes.iter()).for_each(|lane| lane.search.inform(lane.items, &mut others));
        let without_edges = |settings: &Settings| match settings.effort == Effort::Quick && !settings.has_fixed_tries {
            true => Allowance::Limited(1),
            false => settings.allowance(directed.price),
        };
        let (detecting, watching, directed) = match self.edges() {
            None => (
                without_edges(settings),
                without_edges(settings),
                without_edges(&directed.settings),
            ),
            Some(edges) => {
                let watching = match scope {
                    // A race that is new to the suite deserves a search for its failures, whatever share of the edges is background.
                    Scope::Whole if view.races > 0 => settings.allowance(edges.price.1.max(view.proof_cost)),
                    Scope::Whole => edges.allowance(settings, edges.price.1.max(view.proof_cost)),
                    _ => edges.allowance(settings, edges.price.1),
                };
                (
                    edges.allowance(settings, edges.price.0),
                    watching,
                    edges.hand_off_allowance(&directed.settings),
                )
            }
        };
        Allowances {
            detecting,
            watching,
            directed,
            follows_beginning: *scope == Scope::Whole && self.common.first.is_long(),
            others,
        }
    }

    /// Chooses the search that runs next and fills its queue. Returns its index in `lanes`, or `None` if no search has work.
    fn choose(&mut self, view: &View) -> Option<usize> {
        let (allowances, has_begun, common) = (self.allowances(view), self.has_begun(), &self.common);
        let mut order = Vec::from_iter(self.lanes.iter_mut().enumerate());
        order.retain(|(_, lane)| lane.rule.is_none_or(|rule| common.settings.uses(rule)));
        order.sort_by_cached_key(|(_, lane)| {
            let time = (lane.spent + common.first.counts.detection_cost()).checked_div(lane.search.weight(view));
            (
                has_begun || lane.get::<EdgeSearch>().is_none(),
                time.unwrap_or(Cost::MAX),
            )
        });
        order.into_iter().find_map(|(index, lane)| {
            if lane.queue.is_empty() {
                let context = common.context(view, lane.search.allowance(&allowances), allowances.others);
                lane.queue = lane.search.next(&context).into();
            }
            (!lane.queue.is_empty()).then_some(index)
        })
    }

    /// Raises the effort to the requested level, or else marks it as done, which allows extra runs. False if both have happened.
    fn raise(&mut self) -> bool {
        let wanted = self.directed().settings.effort;
        if self.common.scope != Scope::Whole || self.common.settings.effort == wanted {
            return !std::mem::replace(&mut self.is_finished, true);
        }
        self.common.settings.effort = wanted;
        true
    }

    /// The next batch; `None` when no work or no budget is left. The results of the last batch must have been applied.
    pub fn next(&mut self, view: &View, purse: &mut Purse) -> Option<Batch> {
        if let Some(proofs) = self.proofs(view, purse).filter(|_| self.has_begun()) {
            return Some(proofs);
        }
        self.directed_mut().tries_singly = purse.left().is_some();
        let turn = loop {
            match self.choose(view) {
                Some(turn) => break turn,
                None if purse.is_closed() || self.reach == Reach::LateEdges => {
                    purse.close();
                    return None;
                }
                None if self.raise() => {}
                None => return None,
            }
        };
        let all_items: u32 = self.lanes.iter().map(|lane| lane.items).sum();
        let lane = &mut self.lanes[turn];
        let usual = self.common.first.counts.cost(lane.search.detects());
        if !purse.affords(lane.spent.checked_div(lane.items.into()).unwrap_or(usual)) {
            return self.proofs(view, purse);
        }
        // With a limit, each run may have all that is left, so they are made one by one. Otherwise turns grow, which keeps many workers busy.
        self.turn = turn;
        let size = match purse.left() {
            Some(_) => 1,
            None => lane.queue.len().min(BATCH.max(all_items / BATCH) as usize),
        };
        Some(Batch {
            items: lane.queue.drain(..size).collect(),
            limit: purse.left(),
            is_proof: false,
            is_optional: false,
        })
    }

    /// The directed runs that belong to proofs, if any are due.
    pub fn proofs(&self, view: &View, purse: &Purse) -> Option<Batch> {
        let is_due = self.common.scope == Scope::Whole && !view.open.is_empty();
        let left = purse.left().filter(|_| view.has_failing_race);
        let allowances = is_due.then(|| self.allowances(view))?;
        let context = self.common.context(view, allowances.directed, allowances.others);
        let mut items = self.directed().proofs(&context, left == Some(0));
        // The purse can refuse only the next batch.
        items.truncate(if left.is_some() { 1 } else { items.len() });
        (!items.is_empty()).then_some(Batch {
            items,
            limit: None,
            is_proof: true,
            is_optional: left.is_some(),
        })
    }

    /// Records the results of the first items of a batch, and charges their cost to the budget.
    pub fn apply(&mut self, batch: &Batch, results: &[Observation], purse: &mut Purse) {
        if batch.is_optional {
            purse.pay(results.iter().map(|result| result.cost).sum());
        }
        for (item, result) in batch.items.iter().zip(results).filter(|_| !batch.is_proof) {
            purse.pay_for(result);
            if result.run.end == RunEnd::Cut {
                return;
            }
            let (has_begun, lane) = (self.has_begun(), &mut self.lanes[self.turn]);
            let is_fixed = !has_begun || lane.items < crate::schedules::FIXED;
            lane.search.apply(&self.common.settings, item, result);
            (lane.spent, lane.items) = (lane.spent + result.cost, lane.items + 1);
            if let (Item::Detect { schedule, .. }, Some(edges)) = (item, lane.get::<EdgeSearch>()) {
                self.directed_mut().price = edges.price.1;
                self.common.keep(schedule, &result.run, is_fixed);
            }
        }
    }

    /// The progress of the hunt, including that of the earlier search of a long run's beginning.
    pub fn progress(&self, view: &View) -> Progress {
        let (allowances, mut progress) = (self.allowances(view), self.earlier.clone());
        (progress.is_finished, progress.executions) = (self.is_finished(), None);
        for Lane { search, .. } in &self.lanes {
            search.add_coverage(
                &self
                    .common
                    .context(view, search.allowance(&allowances), allowances.others),
                &mut progress,
            );
        }
        progress.has_tested_all = progress.is_quiet && progress.untested == 0;
        progress
    }
}
