//! Decides which race candidates get the next directed runs, which pause threads at the candidate's accesses.
//!
//! Candidates are tried in rounds that double their tries, so that each has some before any has all. The first proven race on each
//! object gets all its tries at once: they look for the failure that makes it a good finding.

use crate::effort::{BATCH_SIZE, DirectedLimits, PlannerSettings, RunBudget};
use crate::item::{Scope, WorkItem};
use crate::search::{FindingsView, OpenRaceGroup, RunLimits, SearchContext, SearchStrategy};
use deadheat_model::cost::Cost;

/// The directed runs (which pause threads at a race) in a first attempt to prove an urgent candidate. A true race usually shows in them.
const RUNS_PER_PROOF: u32 = 2;

/// The relative share of runs for the directed search, which pauses threads at race candidates, when searches take turns.
pub(crate) const SEARCH_WEIGHT: u64 = 4;

/// The search that schedules directed runs, which pause threads at a race candidate's accesses to prove it or to cause a failure.
#[derive(Debug)]
pub(crate) struct DirectedSearch {
    /// The effort that the user asked for. Directed runs never begin at a lower one, since a resolved candidate is not tried again.
    pub settings: PlannerSettings,
    /// The cost of a run without detection.
    pub run_cost: Cost,
    /// Each work item is a single try, so that the search can stop after any try when its budget is used up.
    pub tries_singly: bool,
}

impl DirectedSearch {
    /// The number of runs that one step of a hunt may make if those runs instrument the statements of the proven races.
    pub fn proven_race_budget(&self, view: &FindingsView) -> RunBudget {
        self.settings.run_budget(self.run_cost.max(view.proof_cost))
    }

    /// The limits on the directed runs (tries) of each race candidate.
    pub fn directed_limits(&self, view: &FindingsView) -> DirectedLimits {
        let unproven = (self.settings.run_budget(self.run_cost), view.unproven);
        self.settings.directed_limits(unproven, self.proven_race_budget(view))
    }

    /// The next runs that pause threads at a race to prove it or find its failure. With `only_proven`, unproven races are skipped.
    pub fn next_proof_runs(&self, context: &SearchContext<'_>, only_proven: bool) -> Vec<WorkItem> {
        // Beside unseen code, only a meeting proves an unordered race. Such races share the runs of one allowance.
        let needs_meeting = |group: &OpenRaceGroup| group.is_unordered && !group.is_proven && !group.is_shared;
        let count = context.view.open.iter().filter(|group| needs_meeting(group)).count() as u32;
        let shared = |max: u32| context.allowance.cap_runs(max.saturating_mul(count)) / count;
        self.plan_directed_runs(context, |group, max| match group {
            OpenRaceGroup { is_leading: true, .. } => max,
            _ if only_proven => 0,
            _ if needs_meeting(group) => shared(max).max(RUNS_PER_PROOF).min(max),
            OpenRaceGroup {
                is_urgent: true,
                is_proven: false,
                ..
            } => max.min(RUNS_PER_PROOF),
            _ => 0,
        })
    }

    /// Work items for the unresolved groups of race candidates. `until` maps a group and its maximum to the tries that it should reach.
    fn plan_directed_runs(
        &self,
        context: &SearchContext<'_>,
        until: impl Fn(&OpenRaceGroup, u32) -> u32,
    ) -> Vec<WorkItem> {
        let usual = self.directed_limits(context.view);
        let item = |(index, group): (usize, &OpenRaceGroup)| {
            let max = match group.is_shared && !group.is_proven {
                true => context.allowance.cap_runs(usual.max).max(1),
                false => usual.max,
            };
            let until = until(group, max);
            // A group that has its tries already is resolved by an item without runs.
            (group.tries < until || group.tries >= max).then_some(WorkItem::Try {
                group: index,
                until,
                tries: DirectedLimits { max, ..usual },
            })
        };
        let groups = context.view.open.iter().enumerate();
        groups.filter_map(item).take(BATCH_SIZE as usize).collect()
    }
}

impl SearchStrategy for DirectedSearch {
    fn budget_weight(&self, _: &FindingsView) -> u64 {
        SEARCH_WEIGHT
    }

    fn run_limit(&self, of: &RunLimits) -> RunBudget {
        of.directed
    }

    fn has_detection_cost(&self) -> bool {
        false
    }

    fn next_items(&mut self, context: &SearchContext<'_>) -> Vec<WorkItem> {
        if context.scope != Scope::Whole {
            return Vec::new();
        }
        let step = if self.tries_singly { 1 } else { u32::MAX };
        let least = context.view.open.iter().map(|group| group.tries).min().unwrap_or(0);
        let round = (2 * least).max(RUNS_PER_PROOF);
        let mut items = self.plan_directed_runs(context, |group, max| {
            max.min(round).min(group.tries.saturating_add(step))
        });
        // An item names its group by an index, which holds for one turn.
        items.truncate(if self.tries_singly { 1 } else { items.len() });
        items
    }
}
