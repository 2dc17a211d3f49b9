//! All kinds of search in one scope: the beginning of a long run, or the whole run.

use crate::edge_search::EdgeSearch;
use crate::effort::{Allowance, Settings, Share, WHOLE_SHARE};
use crate::exhaustive::ExhaustiveSearch;
use crate::freed_uses;
use crate::item::{Facts, Item, Observation, RunSummary, Scope};
use crate::policies::Policies;
use crate::random_search::RandomSearch;
use crate::stale_reads::{Context, StaleReads};

/// While the edge search is unfinished, the runs with stale reads get 1/N of what it has cost beyond one allowance.
const STALE_DIVISOR: u64 = 4;
/// After every execution, random schedules add only what that search leaves out, such as blocks that another thread reuses.
const SHARE_AFTER_ALL: Share = WHOLE_SHARE / 4;

/// See the module.
#[derive(Debug)]
pub(crate) struct Pass {
    pub scope: Scope,
    pub edges: EdgeSearch,
    pub stale: StaleReads,
    pub random: Option<RandomSearch>,
    pub exhaustive: ExhaustiveSearch,
    first: RunSummary,
    /// The runs that looked for uses of freed blocks, once they are planned.
    freed_runs: Option<u32>,
}

impl Pass {
    /// The pass that follows this first run.
    pub fn new(settings: &Settings, scope: Scope, first: &Observation, beginning: Option<&Pass>) -> Pass {
        Pass {
            scope,
            edges: EdgeSearch::new(settings, scope, first, beginning.map(|pass| &pass.edges)),
            stale: StaleReads::default(),
            random: None,
            exhaustive: ExhaustiveSearch {
                is_over: scope != Scope::Whole,
                ..ExhaustiveSearch::default()
            },
            first: first.run.clone(),
            freed_runs: None,
        }
    }

    /// The allowance of the runs without detection, which watch the statements of the proven races.
    pub fn plain_allowance(&self, settings: &Settings, facts: &Facts) -> Allowance {
        let price = self.edges.price.1.max(if self.scope == Scope::Whole {
            facts.proof_cost
        } else {
            0
        });
        // A race that is new to the suite deserves a search for its failures, however well the edges are tested.
        match facts.races > 0 && self.scope == Scope::Whole {
            true => settings.allowance(price),
            false => self.edges.allowance(settings, price),
        }
    }

    /// Calls `action` with the search for stale reads and what it needs of the other searches.
    fn with_stale<T>(
        &mut self,
        settings: &Settings,
        facts: &Facts,
        action: impl FnOnce(&mut StaleReads, &Context<'_>) -> T,
    ) -> T {
        let context = Context {
            settings,
            scope: self.scope,
            steps: self.first.steps(),
            edge_tests: &self.edges.edge_tests,
            other_runs: self.edges.made()
                + self.freed_runs.unwrap_or(0)
                + self.random.as_ref().map_or(0, |random| random.runs),
            allowance: self.plain_allowance(settings, facts),
            wakes: self.first.wakes,
        };
        action(&mut self.stale, &context)
    }

    /// Whether runs with stale reads are left.
    pub fn has_stale_reads(&mut self, settings: &Settings, facts: &Facts) -> bool {
        self.with_stale(settings, facts, |stale, context| stale.is_due(context, facts))
    }

    /// The next batch while the edge search is unfinished. Stale reads do not wait for a costly one to end.
    pub fn next_with_edges(&mut self, settings: &Settings, facts: &Facts) -> Vec<Item> {
        let allowance = settings.effort.table().allowance;
        let is_behind = self.edges.has_begun() && STALE_DIVISOR * self.stale.spent + allowance < self.edges.spent;
        let stale = is_behind.then(|| self.with_stale(settings, facts, |stale, context| stale.next(context, facts)));
        stale.flatten().unwrap_or_else(|| self.edges.next(settings, facts))
    }

    /// The next batch after the edge search.
    pub fn next(&mut self, settings: &Settings, facts: &Facts) -> Option<Vec<Item>> {
        (self.freed_uses(settings, facts))
            .or_else(|| {
                let allowance = self.edges.allowance(settings, self.edges.price.0);
                self.exhaustive.next(settings, facts, &self.first, allowance)
            })
            .or_else(|| self.random(settings, facts)?.next(facts))
            .or_else(|| {
                (!self.exhaustive.has_made_all()).then_some(())?;
                self.with_stale(settings, facts, |stale, context| {
                    stale.next(context, facts).or_else(|| stale.next_on_x86(context, facts))
                })
            })
    }

    /// A batch beyond the normal effort.
    pub fn extend(&mut self, settings: &Settings, facts: &Facts) -> Option<Vec<Item>> {
        self.random(settings, facts)
            .filter(|_| facts.stale_failure_on_x86.is_none())?
            .extend(facts)
    }

    fn freed_uses(&mut self, settings: &Settings, facts: &Facts) -> Option<Vec<Item>> {
        if self.freed_runs.is_some() || !facts.frees || facts.has_harmful_race {
            return None;
        }
        let runs = settings.optional(self.edges.allowance(settings, self.edges.price.0).runs());
        let policies = Policies::new(settings.seed, settings.switch, &self.first.thread_steps);
        let items = freed_uses::items(self.scope, &self.edges.recorded, &policies, runs);
        self.freed_runs = Some(items.len() as u32);
        Some(items).filter(|items| !items.is_empty())
    }

    /// The random search, unless it can add nothing: a failure is attributed to a race, or the runs would be too few.
    fn random(&mut self, settings: &Settings, facts: &Facts) -> Option<&mut RandomSearch> {
        let share = if self.exhaustive.has_made_all() {
            SHARE_AFTER_ALL
        } else {
            WHOLE_SHARE
        };
        let allowance = self.plain_allowance(settings, facts).scaled(share);
        if facts.has_harmful_race || facts.has_passing_run || allowance.runs() == 1 && !facts.needs_passing_run {
            return None;
        }
        let new = || RandomSearch::new(settings, self.scope, &self.first, allowance, false);
        Some(self.random.get_or_insert_with(new))
    }
}
