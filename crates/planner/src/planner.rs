//! The order of a hunt's work.
//!
//! | priority | work |
//! |---|---|
//! | 0 | the first detection run |
//! | 1 | making what was seen a good finding: proofs, repetitions, directed runs at proven races, minimisation |
//! | 2 | the edge search and the other directed runs, which share the cost equally |
//! | 3 | uses of freed blocks, the exhaustive search, random schedules, stale reads |
//!
//! A long run is searched twice: its beginning with every kind of run, and then the whole, where the edges that the
//! beginning has reversed count as tested.

use crate::cost::Cost;
use crate::directed;
use crate::edge_search::EdgeCounts;
use crate::effort::{Allowance, Effort, Goal, Settings, Tries};
use crate::item::{Choice, Facts, Item, Observation, Passes, RunEnd, RunSummary, Scope};
use crate::pass::Pass;
use crate::random_search::RandomSearch;
use crate::schedules::Schedule;
use deadheat_dpor::Explorer;

/// A run is long if a step could not afford this many, and if it has this many times the scheduling points of a beginning.
const LONG_RUNS: u32 = 16;
const LONG_FACTOR: u64 = 8;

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
    /// The locations of the edges that further tests need not test.
    pub tested: Vec<u64>,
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
    /// The places of the groups that have had their runs.
    pub tried_places: Vec<u64>,
    /// For each of those, a stack and the number of its runs.
    pub harmless_groups: Vec<(Vec<u64>, u32)>,
}

/// The state of one hunt. See the module.
#[derive(Debug)]
pub struct Planner {
    settings: Settings,
    /// The first run that counts, and its scope.
    first: Option<(Scope, Observation)>,
    /// The first run failed or was not made, so the baseline runs must say how the program is to be run.
    needs_baseline: bool,
    baseline: Option<RunSummary>,
    /// The scope of the last detection run.
    scope: Scope,
    has_tried_beginning: bool,
    beginning: Option<Pass>,
    whole: Option<Pass>,
    /// The random schedules that look for a failure without its long stall.
    stall_search: Option<RandomSearch>,
    /// The exhaustive search of an earlier hunt, until the pass that continues it begins.
    stored: Option<Explorer>,
    has_followed_lead: bool,
    has_tried_long_waits: bool,
    has_checked_freed_uses: bool,
    has_final_ranking: bool,
    directed_cost: Cost,
    is_finished: bool,
}

fn one(item: Item) -> Option<Vec<Item>> {
    Some(vec![item])
}

impl Planner {
    /// A planner that has handed out nothing.
    pub fn new(settings: Settings) -> Planner {
        Planner {
            needs_baseline: settings.starts_with_baseline || settings.goal == Goal::Confirm,
            settings,
            first: None,
            baseline: None,
            scope: Scope::Whole,
            has_tried_beginning: false,
            beginning: None,
            whole: None,
            stall_search: None,
            stored: None,
            has_followed_lead: false,
            has_tried_long_waits: false,
            has_checked_freed_uses: false,
            has_final_ranking: false,
            directed_cost: 0,
            is_finished: false,
        }
    }

    /// Continues the exhaustive search of an earlier hunt with the same settings.
    pub fn resume(&mut self, explorer: Option<Explorer>) {
        self.stored = explorer;
    }

    /// The exhaustive search, for a later hunt.
    pub fn take_explorer(&mut self) -> Option<Explorer> {
        self.stored
            .take()
            .or_else(|| self.whole.as_mut()?.exhaustive.explorer.take())
    }

    /// How far the exhaustive search has come, if it has begun.
    pub fn executions(&self) -> Option<deadheat_dpor::Progress> {
        self.stored
            .as_ref()
            .map(Explorer::progress)
            .or_else(|| self.whole.as_ref()?.exhaustive.progress())
    }

    /// The next batch; none when the hunt is finished. The results of the last batch must have been applied.
    pub fn next(&mut self, facts: &Facts) -> Option<Vec<Item>> {
        if let Some(items) = self.next_urgent(facts).or_else(|| self.next_search(facts)) {
            return Some(items);
        }
        self.is_finished = true;
        let can_extend = !facts.is_endless && !facts.has_one_schedule && self.has_final_ranking;
        self.whole
            .as_mut()
            .filter(|_| can_extend)?
            .extend(&self.settings, facts)
    }

    /// The next batch among the first run and the proofs of what runs have shown. A test's own budget does not stop these.
    pub fn next_urgent(&mut self, facts: &Facts) -> Option<Vec<Item>> {
        if self.needs_baseline {
            return self.baseline_item();
        }
        if self.first.is_none() && self.settings.goal != Goal::Confirm {
            let probes =
                self.settings.probes_length && self.settings.effort != Effort::Quick && self.baseline.is_none();
            return one(Item::Check(if probes { Scope::Probe } else { Scope::Whole }));
        }
        if self.settings.goal == Goal::Detect || facts.is_endless {
            return None;
        }
        if self.settings.has_lead && !self.has_followed_lead {
            self.has_followed_lead = self.baseline.is_some();
            return self.baseline_item().or_else(|| one(Item::Lead));
        }
        if facts.has_new_candidates {
            return one(Item::Prove {
                scope: self.scope,
                directs: self.settings.fails_fast || self.scope != Scope::Whole,
                ends_early: self.is_costly(),
            });
        }
        if facts.has_new_failures {
            return self.baseline_item().or_else(|| one(Item::JudgeFailures));
        }
        None
    }

    /// Whether the work that the effort asks for is done.
    pub fn is_finished(&self) -> bool {
        self.is_finished
    }

    fn baseline_item(&self) -> Option<Vec<Item>> {
        let is_cheap = self.first.is_none() || !self.is_costly();
        self.baseline.is_none().then(|| vec![Item::Baseline { is_cheap }])
    }

    /// The first run, if it went to the program's end.
    fn whole_run(&self) -> Option<&Observation> {
        let (scope, first) = self.first.as_ref()?;
        (*scope == Scope::Whole).then_some(first)
    }

    fn is_costly(&self) -> bool {
        self.first.as_ref().is_some_and(|(scope, first)| {
            let allowance = Allowance::of(Effort::Normal.table().allowance, first.run.counts.detection_cost());
            *scope != Scope::Whole || first.run.end == RunEnd::Stopped || allowance.runs() < LONG_RUNS
        })
    }

    fn is_long(&self) -> bool {
        let has_steps = |run: &RunSummary| run.counts.steps >= LONG_FACTOR * Scope::BEGINNING_STEPS;
        self.is_costly() && self.first.as_ref().is_some_and(|(_, first)| has_steps(&first.run))
    }

    /// The cost of a whole run without detection.
    fn price(&self) -> Cost {
        let runs = self
            .whole_run()
            .map(|first| &first.run)
            .into_iter()
            .chain(&self.baseline);
        let known = runs.map(|run| run.counts.plain_cost()).max().unwrap_or(0);
        self.whole.as_ref().map_or(known, |pass| pass.edges.price.1)
    }

    /// The allowance of whole runs that watch the statements of the proven races.
    pub fn allowance(&self, facts: &Facts) -> Allowance {
        self.settings.allowance(self.price().max(facts.proof_cost))
    }

    /// The limits of directed runs.
    pub fn tries(&self, facts: &Facts) -> Tries {
        self.settings.tries(
            (self.settings.allowance(self.price()), facts.unproven),
            self.allowance(facts),
        )
    }

    fn searches(&self) -> bool {
        self.settings.goal == Goal::Hunt && self.settings.effort != Effort::Quick && !self.settings.has_lead
    }

    fn next_search(&mut self, facts: &Facts) -> Option<Vec<Item>> {
        let is_probe = self.first.as_ref().is_some_and(|(scope, _)| *scope == Scope::Probe);
        let is_stopped = self.whole_run().is_some_and(|first| first.run.end == RunEnd::Stopped);
        let may_not_end = is_probe || facts.is_bounded;
        if self.searches() && may_not_end && !std::mem::replace(&mut self.has_tried_long_waits, true) {
            return one(Item::Detect {
                scope: Scope::Probe,
                schedule: Schedule::with_long_waits(),
                passes: Passes::ReadsFrom,
                samples: false,
            });
        }
        if (self.searches() || is_probe) && self.baseline.is_none() {
            // A whole baseline run can use up the budget of a long test, and its beginning needs none until a run fails.
            let has_passed = self.whole_run().is_some_and(|first| first.run.end == RunEnd::Passed);
            let in_beginning = has_passed.then(|| self.next_in_beginning(facts)).flatten();
            return in_beginning.or_else(|| self.baseline_item());
        }
        if let Some(items) = self
            .next_without_stalls(facts)
            .or_else(|| self.next_in_beginning(facts))
        {
            return Some(items);
        }
        if is_probe || is_stopped && facts.is_bounded && self.whole.is_none() && !self.has_tried_beginning {
            self.has_tried_beginning = true;
            return one(Item::Check(Scope::Whole));
        }
        if self.settings.goal == Goal::Detect {
            return None;
        }
        // Further whole runs would be stopped too. Those of a program that does not end are short, and show other beginnings.
        if self.searches() && self.whole.is_none() && !facts.has_one_schedule && (!is_stopped || facts.is_endless) {
            let mut pass = Pass::new(&self.settings, Scope::Whole, self.whole_run()?, self.beginning.as_ref());
            pass.exhaustive.explorer = self.stored.take();
            self.whole = Some(pass);
        }
        let settings = &self.settings;
        // The first schedules find most candidates, whose statements the directed runs need for attribution.
        if let Some(pass) = self.whole.as_mut().filter(|pass| !pass.edges.has_begun()) {
            return Some(pass.edges.next(settings, facts));
        }
        if self.searches() && !std::mem::replace(&mut self.has_checked_freed_uses, true) {
            return one(Item::FreedUses(Scope::Whole, Choice::Baseline));
        }
        if facts.is_endless || is_stopped {
            return None;
        }
        self.next_in_whole(facts)
    }

    /// Decides whether a failed check needs its long stall.
    fn next_without_stalls(&mut self, facts: &Facts) -> Option<Vec<Item>> {
        if self.settings.goal == Goal::Detect || facts.is_endless {
            return None;
        }
        let allowance = self.settings.allowance(self.price());
        if facts.has_new_stalls && self.stall_search.is_none() {
            return self.baseline_item().or_else(|| one(Item::ShortenStalls(allowance)));
        }
        if !facts.needs_stall_search {
            return None;
        }
        let search = self
            .baseline
            .as_ref()
            .filter(|_| self.settings.goal == Goal::Hunt)
            .map(|baseline| {
                let new = || RandomSearch::new(&self.settings, Scope::Whole, baseline, allowance, true);
                self.stall_search.get_or_insert_with(new)
            });
        search.and_then(|search| search.next(facts)).or_else(|| {
            self.stall_search = None;
            one(Item::EndStallSearch)
        })
    }

    fn next_in_beginning(&mut self, facts: &Facts) -> Option<Vec<Item>> {
        let is_excluded = facts.is_endless || facts.is_bounded || facts.shares_files || facts.has_one_schedule;
        if self.searches() && self.is_long() && !is_excluded && !std::mem::replace(&mut self.has_tried_beginning, true)
        {
            return one(Item::Check(Scope::Beginning));
        }
        let (settings, proven) = (&self.settings, self.allowance(facts));
        let pass = self.beginning.as_mut().filter(|_| self.whole.is_none())?;
        if facts.needs_minimising {
            return one(Item::Minimise(pass.plain_allowance(settings, facts)));
        }
        if !pass.edges.is_finished(settings) {
            return Some(pass.next_with_edges(settings, facts));
        }
        if facts.needs_ranking {
            return one(Item::Rank {
                hand_offs: None,
                proven,
            });
        }
        pass.next(settings, facts)
    }

    fn next_in_whole(&mut self, facts: &Facts) -> Option<Vec<Item>> {
        let proven = self.allowance(facts);
        let is_searching = self
            .whole
            .as_ref()
            .is_some_and(|pass| !pass.edges.is_finished(&self.settings));
        if !is_searching && !std::mem::replace(&mut self.has_final_ranking, true) {
            return one(Item::Rank {
                hand_offs: Some(self.shared_allowance()),
                proven,
            });
        }
        if is_searching && facts.needs_ranking {
            return one(Item::Rank {
                hand_offs: None,
                proven,
            });
        }
        if let Some(items) = self.directed(facts, true) {
            return Some(items);
        }
        if facts.needs_minimising {
            return self.baseline_item().or_else(|| one(Item::Minimise(proven)));
        }
        let search_cost = self.whole.as_ref().map_or(0, |pass| pass.edges.spent);
        if (!is_searching || self.directed_cost < search_cost)
            && let Some(items) = self.directed(facts, false)
        {
            return Some(items);
        }
        let pass = self.whole.as_mut()?;
        match is_searching {
            true => Some(pass.next_with_edges(&self.settings, facts)),
            false => pass.next(&self.settings, facts),
        }
    }

    /// The allowance of the directed runs that are optional: at hand-offs, and at what other tests have tried.
    fn shared_allowance(&self) -> Allowance {
        match &self.whole {
            Some(pass) => pass.edges.allowance(&self.settings, self.price()),
            None if self.settings.effort == Effort::Quick && !self.settings.has_fixed_tries => Allowance::Limited(1),
            None => self.settings.allowance(self.price()),
        }
    }

    fn directed(&mut self, facts: &Facts, first_round: bool) -> Option<Vec<Item>> {
        let batch = directed::next(&facts.open, self.tries(facts), self.shared_allowance(), first_round)?;
        self.baseline_item().or_else(|| {
            self.directed_cost += u64::from(batch.tries) * self.price();
            Some(batch.items)
        })
    }

    fn pass(&mut self, scope: Scope) -> Option<(&mut Pass, &Settings)> {
        let pass = self
            .beginning
            .iter_mut()
            .chain(&mut self.whole)
            .find(|pass| pass.scope == scope)?;
        Some((pass, &self.settings))
    }

    /// Takes in the result of an item. Results must come in the order of their items.
    pub fn apply(&mut self, item: &Item, result: &Observation) {
        match item {
            Item::Check(Scope::Beginning) => {
                self.scope = Scope::Beginning;
                // If the start-up is most of a run, its beginning is no cheaper than the whole.
                let whole = self
                    .whole_run()
                    .map_or(Cost::MAX, |first| first.run.counts.detection_cost());
                let saves = result.run.end == RunEnd::Bounded && result.run.counts.detection_cost() < whole / 2;
                self.beginning = saves.then(|| Pass::new(&self.settings, Scope::Beginning, result, None));
            }
            Item::Check(_) if result.run.end == RunEnd::Failed && self.baseline.is_none() => self.needs_baseline = true,
            Item::Check(scope) => {
                self.scope = if result.run.end == RunEnd::Bounded {
                    *scope
                } else {
                    Scope::Whole
                };
                self.first = Some((self.scope, result.clone()));
            }
            Item::Baseline { .. } => (self.needs_baseline, self.baseline) = (false, Some(result.run.clone())),
            Item::Detect { scope, schedule, .. } => {
                self.scope = *scope;
                if let Some((pass, settings)) = self.pass(*scope) {
                    pass.edges.apply(settings, schedule, result);
                }
            }
            Item::Random(run) if run.limits_stalls => self
                .stall_search
                .iter_mut()
                .for_each(|search| search.apply(run, result)),
            Item::Random(run) => {
                if let Some(search) = self.pass(run.scope).and_then(|(pass, _)| pass.random.as_mut()) {
                    search.apply(run, result);
                }
            }
            Item::StaleReads { scope, .. } => {
                if let Some((pass, _)) = self.pass(*scope) {
                    pass.stale.apply(result);
                }
            }
            Item::Execute(job) => self
                .whole
                .iter_mut()
                .for_each(|pass| pass.exhaustive.apply(job, result)),
            // Their results are in the facts.
            Item::Prove { .. }
            | Item::Lead
            | Item::JudgeFailures
            | Item::ShortenStalls(_)
            | Item::EndStallSearch
            | Item::Rank { .. }
            | Item::Try { .. }
            | Item::Minimise(_)
            | Item::FreedUses(..) => {}
        }
    }

    /// How far the hunt has come.
    pub fn progress(&mut self, facts: &Facts) -> Progress {
        let is_needless = !self.searches() || facts.has_one_schedule;
        let settings = &self.settings;
        let mut progress = Progress {
            is_finished: self.is_finished,
            executions: self.executions(),
            is_quiet: is_needless && self.first.as_ref().is_some_and(|(scope, _)| *scope == Scope::Whole),
            ..Progress::default()
        };
        for pass in self.beginning.iter_mut().chain(&mut self.whole) {
            let is_whole = pass.scope == Scope::Whole;
            (progress.quiet, progress.untested, progress.edges) =
                (pass.edges.quiet, pass.edges.untested(), pass.edges.counts());
            progress.is_quiet = is_whole && pass.edges.is_quiet(settings);
            progress.has_tested_all = progress.is_quiet && progress.untested == 0;
            progress.tested.extend(pass.edges.tested(settings));
            progress.has_stale_reads_left =
                !self.is_finished && !pass.exhaustive.has_made_all() && pass.has_stale_reads(settings, facts);
            progress.stale_runs += pass.stale.runs;
            progress.stale_reads += pass.stale.stale_reads;
            if let Some(random) = &pass.random {
                progress.random_runs += random.runs;
                progress.groups_left_out = random.groups_left_out;
                (progress.tried_places, progress.harmless_groups) = (random.tried_places(), random.harmless_groups());
            }
        }
        progress
    }
}
