//! Gives the searches of one scope their turns.
//!
//! The fixed schedules come first, since they find most candidates, and then the directed runs that belong to proofs. After that, the search
//! that has cost least for its weight has the next turn. So a hunt that ends at any point has had a balanced search. Random schedules wait
//! for all others, unless a race is proven. A higher effort goes on from where the normal one is finished.

use crate::ablation::Rule;
use crate::access_edges::AccessEdges;
use crate::calls::CallEdges;
use crate::directed::Directed;
use crate::edge_search::{EdgeCounts, EdgeSearch};
use crate::effort::{Allowance, BATCH, Effort, MINOR_SHARE, SAMPLE, Settings, Tries};
use crate::exhaustive::ExhaustiveSearch;
use crate::freed_uses::FreedUses;
use crate::item::{Item, Observation, RunEnd, RunSummary, Scope};
use crate::price::Purse;
use crate::random_search::RandomSearch;
use crate::schedules::Schedule;
use crate::search::{Context, Found, Search, Traits};
use crate::stale_reads::StaleReads;
use deadheat_dpor::Explorer;
use deadheat_model::cost::Cost;
use std::collections::VecDeque;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    FreedUses,
    Edges,
    Directed,
    Exhaustive,
    StaleReads,
    Calls,
    Accesses,
    Random,
}

impl Kind {
    /// The rule that turns this search off in an ablation. The edge search has several rules of its own.
    fn rule(self) -> Option<Rule> {
        match self {
            Kind::FreedUses => Some(Rule::FreedUses),
            Kind::Edges => None,
            Kind::Directed => Some(Rule::Directed),
            Kind::Exhaustive => Some(Rule::Exhaustive),
            Kind::StaleReads => Some(Rule::StaleReads),
            Kind::Calls => Some(Rule::CallEdges),
            Kind::Accesses => Some(Rule::AccessEdges),
            Kind::Random => Some(Rule::Random),
        }
    }
}

/// The searches, with their weights. These follow the bugs that each finds first. With 0, a search waits for all others.
const WEIGHTS: [(Kind, u64); 8] = [
    (Kind::FreedUses, 1),
    (Kind::Edges, 4),
    (Kind::Directed, 4),
    (Kind::Exhaustive, 3),
    (Kind::StaleReads, 2),
    (Kind::Calls, 2),
    (Kind::Accesses, 8),
    (Kind::Random, 0),
];
/// The weight of the edge search while edges are untested, and of random schedules while no run has passed.
const URGENT_WEIGHT: u64 = 64;

/// The searches that take part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Only directed runs.
    Candidates,
    /// Also tests of the edges that the beginning of a long run lacks.
    LateEdges,
    /// All.
    All,
}

/// Items that do not depend on each other.
#[derive(Clone, Debug)]
pub struct Batch {
    /// They are all of one variant.
    pub items: Vec<Item>,
    /// The cost at which the run of each is cut.
    pub limit: Option<Cost>,
    /// They belong to proofs, so the purse does not pay for them.
    pub is_proof: bool,
    /// They cannot change the test's status, so the purse does pay for those that prove nothing.
    pub is_optional: bool,
}

/// How far a hunt has come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// All work of the effort is done. The thorough effort may still add random schedules.
    pub is_finished: bool,
    /// Every edge is tested and enough schedules showed nothing new.
    pub has_tested_all: bool,
    /// Enough schedules showed nothing new, or the effort needs none.
    pub is_quiet: bool,
    /// The schedules in a row that showed nothing new.
    pub quiet: u32,
    /// The edges that are neither reversed nor forced.
    pub untested: u32,
    /// The figures of the edge search.
    pub edges: EdgeCounts,
    /// The locations of the tested edges, and of the groups of objects that have had their runs.
    pub places: Vec<u64>,
    /// Runs with stale reads are left.
    pub has_stale_reads_left: bool,
    /// The runs with stale reads.
    pub stale_runs: u32,
    /// The stale reads in them.
    pub stale_reads: u64,
    /// The exhaustive search, if it has begun.
    pub executions: Option<deadheat_dpor::Progress>,
    /// The random schedules without detection.
    pub random_runs: u32,
    /// The groups of objects that got no run.
    pub groups_left_out: usize,
    /// For each group that has had its runs, a stack and their number.
    pub harmless_groups: Vec<(Vec<u64>, u32)>,
}

/// The turns of one search.
#[derive(Debug, Default)]
struct Lane {
    /// The rest of its last batch.
    queue: VecDeque<Item>,
    spent: Cost,
    items: u32,
}

/// See the module.
#[derive(Debug)]
pub struct Planner {
    /// The hunt's settings, with the effort that it has reached.
    settings: Settings,
    reach: Reach,
    traits: Traits,
    scope: Scope,
    first: RunSummary,
    lanes: [Lane; WEIGHTS.len()],
    edges: Option<EdgeSearch>,
    directed: Directed,
    freed_uses: FreedUses,
    exhaustive: ExhaustiveSearch,
    stale: StaleReads,
    calls: CallEdges,
    accesses: AccessEdges,
    /// The search that has the turn.
    turn: Kind,
    /// With the allowance that it began with.
    random: Option<(RandomSearch, Allowance)>,
    edge_tests: Vec<Schedule>,
    recorded: Vec<Schedule>,
    /// That of the beginning.
    earlier: Progress,
    has_searched_edges: bool,
    is_finished: bool,
}

impl Planner {
    /// The planner that follows this first run of a scope. The whole of a long run follows its `beginning`.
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
        let earlier = beginning.and_then(|planner| planner.edges.as_ref());
        let edges = || EdgeSearch::new(&normal, scope, first, earlier, reach == Reach::LateEdges);
        Planner {
            edges: (reach != Reach::Candidates).then(edges),
            settings: normal,
            reach,
            traits,
            scope,
            first: first.clone(),
            lanes: Default::default(),
            directed: Directed {
                settings: settings.clone(),
                price: first.counts.plain_cost(),
                tries_singly: false,
            },
            freed_uses: FreedUses::default(),
            exhaustive: ExhaustiveSearch::default(),
            stale: StaleReads::default(),
            calls: CallEdges::default(),
            accesses: AccessEdges::default(),
            turn: Kind::Edges,
            random: None,
            edge_tests: Vec::new(),
            recorded: Vec::new(),
            earlier: beginning
                .map(|planner| planner.progress(&Found::default()))
                .unwrap_or_default(),
            has_searched_edges: false,
            is_finished: false,
        }
    }

    /// Continues the exhaustive search of an earlier hunt, which has had this cost.
    pub fn resume(&mut self, explorer: Explorer, spent: Cost) {
        self.exhaustive.explorer = Some(explorer);
        self.lanes[Kind::Exhaustive as usize].spent = spent;
    }

    /// The exhaustive search and its cost, for a later hunt.
    pub fn take_explorer(&mut self) -> Option<(Explorer, Cost)> {
        Some((
            self.exhaustive.explorer.take()?,
            self.lanes[Kind::Exhaustive as usize].spent,
        ))
    }

    /// How far the exhaustive search has come, if it has begun.
    pub fn executions(&self) -> Option<deadheat_dpor::Progress> {
        self.exhaustive.progress()
    }

    /// Its scope, and the first run of that.
    pub fn first(&self) -> (Scope, &RunSummary) {
        (self.scope, &self.first)
    }

    /// Whether the work that the effort asks for is done.
    pub fn is_finished(&self) -> bool {
        self.is_finished && self.scope == Scope::Whole
    }

    /// Whether the fixed schedules have run.
    pub fn has_begun(&self) -> bool {
        self.edges.as_ref().is_none_or(EdgeSearch::has_begun)
    }

    /// Whether runs are left that test edges for the first time.
    pub fn has_open_edges(&self) -> bool {
        self.edges.as_ref().is_some_and(EdgeSearch::has_open_edges)
    }

    /// What its searches have cost.
    pub fn spent(&self) -> Cost {
        self.lanes.iter().map(|lane| lane.spent).sum()
    }

    /// Takes over what the search of the beginning has done since this planner was made.
    pub fn follow(&mut self, beginning: &Planner) {
        self.earlier = beginning.progress(&Found::default());
    }

    /// The allowance of the runs that prove and explain findings.
    pub fn proof_allowance(&self, found: &Found) -> Allowance {
        match self.scope {
            Scope::Whole => self.directed.allowance(found),
            _ => self.allowance(Kind::Random, found),
        }
    }

    /// The limits of directed runs.
    pub fn tries(&self, found: &Found) -> Tries {
        self.directed.tries(found)
    }

    /// The allowance of the directed runs at hand-offs. None until the edge search is finished, which resolves most of them.
    pub fn hand_off_allowance(&mut self) -> Option<Allowance> {
        self.has_searched_edges |= self
            .edges
            .as_ref()
            .is_none_or(|edges| edges.is_finished(&self.settings));
        (self.has_searched_edges && self.scope == Scope::Whole)
            .then(|| self.allowance(Kind::Directed, &Found::default()))
    }

    fn allowance(&self, kind: Kind, found: &Found) -> Allowance {
        let settings = if kind == Kind::Directed {
            &self.directed.settings
        } else {
            &self.settings
        };
        let Some(edges) = &self.edges else {
            return match settings.effort == Effort::Quick && !settings.has_fixed_tries {
                true => Allowance::Limited(1),
                false => settings.allowance(self.directed.price),
            };
        };
        // These runs watch the statements of the proven races.
        let watching = match self.scope {
            // A race that is new to the suite deserves a search for its failures, whatever share of the edges is background.
            Scope::Whole if found.races > 0 => settings.allowance(edges.price.1.max(found.proof_cost)),
            Scope::Whole => edges.allowance(settings, edges.price.1.max(found.proof_cost)),
            _ => edges.allowance(settings, edges.price.1),
        };
        match kind {
            Kind::Directed => edges.hand_off_allowance(settings),
            // After every execution, random schedules add only what that search leaves out, such as blocks that another thread reuses.
            Kind::Random if self.exhaustive.has_made_all() => self.exhaustive.repeats(watching.scaled(MINOR_SHARE)),
            Kind::FreedUses => self.exhaustive.repeats(edges.allowance(settings, edges.price.0)),
            // These runs detect. The beginning of a long run has had many of them.
            Kind::StaleReads if self.scope == Scope::Whole && self.first.is_long() => {
                edges.allowance(settings, edges.price.0)
            }
            Kind::Random | Kind::Accesses | Kind::StaleReads => watching,
            _ => edges.allowance(settings, edges.price.0),
        }
    }

    fn context<'a>(&'a self, kind: Kind, found: &'a Found) -> Context<'a> {
        let others = [Kind::Edges, Kind::FreedUses, Kind::Accesses, Kind::Random];
        Context {
            settings: &self.settings,
            traits: self.traits,
            found,
            scope: self.scope,
            first: &self.first,
            allowance: self.allowance(kind, found),
            edge_tests: &self.edge_tests,
            recorded: &self.recorded,
            other_runs: others.map(|kind| self.lanes[kind as usize].items).iter().sum(),
        }
    }

    /// The next items of one search.
    fn ask(&mut self, kind: Kind, found: &Found) -> Vec<Item> {
        let Context {
            allowance, other_runs, ..
        } = self.context(kind, found);
        let context = Context {
            settings: &self.settings,
            traits: self.traits,
            found,
            scope: self.scope,
            first: &self.first,
            allowance,
            edge_tests: &self.edge_tests,
            recorded: &self.recorded,
            other_runs,
        };
        let is_random_useful = !found.has_harmful_race
            && !self.accesses.has_failed
            && found.has_passing_run.map_or(allowance.runs() > 1, |has| !has);
        match (kind, &mut self.edges) {
            _ if kind.rule().is_some_and(|rule| !self.settings.uses(rule)) => Vec::new(),
            (Kind::Directed, _) if self.scope == Scope::Whole => self.directed.next(&context),
            (Kind::Edges, Some(edges)) => edges.next(&context),
            _ if self.reach != Reach::All => Vec::new(),
            (Kind::FreedUses, _) => self.freed_uses.next(&context),
            (Kind::Calls, _) if !self.exhaustive.has_made_all() => self.calls.next(&context),
            (Kind::Exhaustive, _) => self.exhaustive.next(&context),
            (Kind::StaleReads, _) if !self.exhaustive.has_made_all() => self.stale.next(&context),
            (Kind::Accesses, _) if is_random_useful => self.accesses.next(&context),
            (Kind::Random, _) if is_random_useful => {
                let new = || (RandomSearch::new(&context, false), allowance);
                let (search, _) = self.random.get_or_insert_with(new);
                match search.next(&context) {
                    items if items.is_empty() && self.is_finished && found.stale_failure_on_x86.is_none() => {
                        search.extend(&context)
                    }
                    items => items,
                }
            }
            _ => Vec::new(),
        }
    }

    /// The search that has the next turn, with items in its queue.
    fn choose(&mut self, found: &Found) -> Option<Kind> {
        let has_untested = self.edges.as_ref().is_some_and(|edges| edges.untested() > 0);
        let mut order = WEIGHTS.map(|(kind, weight)| {
            let weight = match kind {
                Kind::Edges if has_untested => URGENT_WEIGHT,
                Kind::Random if found.has_passing_run == Some(false) => URGENT_WEIGHT,
                // Random schedules find most of the failures that need several racing accesses.
                Kind::Random if found.races > 0 => WEIGHTS[Kind::Directed as usize].1,
                _ => weight,
            };
            let time = (self.lanes[kind as usize].spent + self.first.counts.detection_cost()).checked_div(weight);
            (kind != Kind::Edges || self.has_begun(), time.unwrap_or(Cost::MAX), kind)
        });
        order.sort_by_key(|(may_wait, time, _)| (*may_wait, *time));
        order.into_iter().map(|(.., kind)| kind).find(|kind| {
            if self.lanes[*kind as usize].queue.is_empty() {
                self.lanes[*kind as usize].queue = self.ask(*kind, found).into();
            }
            !self.lanes[*kind as usize].queue.is_empty()
        })
    }

    /// Goes on from the normal effort to a higher one, or from that to the runs which it adds while they show something new.
    fn raise(&mut self, found: &Found) -> bool {
        let wanted = self.directed.settings.effort;
        if self.scope != Scope::Whole || self.settings.effort == wanted {
            return !std::mem::replace(&mut self.is_finished, true);
        }
        self.settings.effort = wanted;
        let allowance = self.allowance(Kind::Random, found);
        if let Some((search, _)) = self.random.take_if(|(_, before)| before.runs() < allowance.runs()) {
            self.earlier.random_runs += search.runs;
        }
        true
    }

    /// The next batch; none when nothing is left or the purse is closed. The results of the last one must have been applied.
    pub fn next(&mut self, found: &Found, purse: &mut Purse) -> Option<Batch> {
        if let Some(proofs) = self.proofs(found, purse).filter(|_| self.has_begun()) {
            return Some(proofs);
        }
        self.directed.tries_singly = purse.left().is_some();
        let kind = loop {
            match self.choose(found) {
                Some(kind) => break kind,
                None if purse.is_closed() || self.reach == Reach::LateEdges => {
                    purse.close();
                    return None;
                }
                None if self.raise(found) => {}
                None => return None,
            }
        };
        let all_items: u32 = self.lanes.iter().map(|lane| lane.items).sum();
        let lane = &mut self.lanes[kind as usize];
        let usual = self
            .first
            .counts
            .cost(!matches!(kind, Kind::Directed | Kind::Accesses | Kind::Random));
        if !purse.affords(lane.spent.checked_div(lane.items.into()).unwrap_or(usual)) {
            return self.proofs(found, purse);
        }
        // With a limit, each run may have all that is left, so they are made one by one. Otherwise turns grow, which keeps many workers busy.
        self.turn = kind;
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
    pub fn proofs(&self, found: &Found, purse: &Purse) -> Option<Batch> {
        let is_due = self.scope == Scope::Whole && !found.open.is_empty();
        let left = purse.left().filter(|_| found.has_failing_race);
        let context = is_due.then(|| self.context(Kind::Directed, found))?;
        let mut items = self.directed.proofs(&context, left == Some(0));
        // The purse can refuse only the next batch.
        items.truncate(if left.is_some() { 1 } else { items.len() });
        (!items.is_empty()).then_some(Batch {
            items,
            limit: None,
            is_proof: true,
            is_optional: left.is_some(),
        })
    }

    /// Takes in the results of the first items of a batch, and pays for them.
    pub fn apply(&mut self, batch: &Batch, results: &[Observation], purse: &mut Purse) {
        if batch.is_optional {
            purse.pay(results.iter().map(|result| result.cost).sum());
        }
        for (item, result) in batch.items.iter().zip(results).filter(|_| !batch.is_proof) {
            purse.pay_for(result);
            if result.run.end == RunEnd::Cut {
                return;
            }
            let is_fixed = !self.has_begun() || self.lanes[Kind::Edges as usize].items < crate::schedules::FIXED;
            let kind = self.turn;
            let search: Option<&mut dyn Search> = match kind {
                Kind::Directed => Some(&mut self.directed),
                Kind::Edges => self.edges.as_mut().map(|edges| edges as _),
                Kind::FreedUses => Some(&mut self.freed_uses),
                Kind::Calls => Some(&mut self.calls),
                Kind::Accesses => Some(&mut self.accesses),
                Kind::Random => self.random.as_mut().map(|(search, _)| search as _),
                Kind::StaleReads => Some(&mut self.stale),
                Kind::Exhaustive => Some(&mut self.exhaustive),
            };
            search
                .into_iter()
                .for_each(|search| search.apply(&self.settings, item, result));
            let lane = &mut self.lanes[kind as usize];
            (lane.spent, lane.items) = (lane.spent + result.cost, lane.items + 1);
            if let (Item::Detect { schedule, .. }, Some(edges)) = (item, &self.edges) {
                self.directed.price = edges.price.1;
                self.keep(schedule, &result.run, is_fixed);
            }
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

    /// How far the hunt has come, with its beginning.
    pub fn progress(&self, found: &Found) -> Progress {
        let mut progress = Progress {
            is_finished: self.is_finished(),
            executions: self.executions(),
            ..self.earlier.clone()
        };
        let Some(edges) = &self.edges else {
            return progress;
        };
        (progress.quiet, progress.untested, progress.edges) = (edges.quiet, edges.untested(), edges.counts());
        // Edges with fewer frames cannot be matched with those of the whole run.
        if self.reach == Reach::LateEdges && self.earlier.edges.tested() > progress.edges.tested() {
            (progress.untested, progress.edges) = (self.earlier.untested, self.earlier.edges);
        }
        if !self.exhaustive.has_made_all() {
            let calls = self.calls.frontier.coverage();
            progress.untested += calls.edges - calls.tested();
            progress.edges.add(&calls);
        }
        progress.random_runs += self.accesses.runs;
        progress.is_quiet = self.scope == Scope::Whole && self.reach == Reach::All && edges.is_quiet(&self.settings);
        progress.has_tested_all = progress.is_quiet && progress.untested == 0;
        progress.places.extend(edges.tested());
        let may_read_stale = !self.is_finished && !self.exhaustive.has_made_all();
        progress.has_stale_reads_left = may_read_stale && self.stale.is_due(&self.context(Kind::StaleReads, found));
        progress.stale_runs += self.stale.runs;
        progress.stale_reads += self.stale.stale_reads;
        if let Some((random, _)) = &self.random {
            progress.random_runs += random.runs;
            progress.places.extend(random.tried_places());
            (progress.groups_left_out, progress.harmless_groups) = (random.groups_left_out, random.harmless_groups());
        }
        progress
    }
}
