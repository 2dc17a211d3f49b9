//! Decides which race candidates get the next directed runs, which pause threads at the candidate's accesses.
//!
//! Candidates are tried in rounds that double their tries, so that each has some before any has all. The first proven race on each
//! object gets all its tries at once: they look for the failure that makes it a good finding.

use crate::effort::{Allowance, BATCH, Settings, Tries};
use crate::item::{Item, Scope};
use crate::search::{Allowances, Context, OpenGroup, Search, View};
use deadheat_model::cost::Cost;

/// The number of directed runs of an urgent candidate that count as the attempt to prove it. A true race usually shows in them.
const PROOF_TRIES: u32 = 2;

/// The weight of directed runs among the searches.
pub(crate) const WEIGHT: u64 = 4;

/// The search that schedules directed runs, which pause threads at a race candidate's accesses to prove it or to cause a failure.
#[derive(Debug)]
pub(crate) struct Directed {
    /// The hunt's own settings. A resolved candidate is not tried again, so these runs do not begin with a lower effort.
    pub settings: Settings,
    /// The cost of a run without detection.
    pub price: Cost,
    /// Each work item is a single try, so that the search can stop after any try when its budget is used up.
    pub tries_singly: bool,
}

impl Directed {
    /// The number of runs that a step may make if they instrument the statements of the proven races.
    pub fn proof_allowance(&self, view: &View) -> Allowance {
        self.settings.allowance(self.price.max(view.proof_cost))
    }

    /// The limits on the directed runs (tries) of each race candidate.
    pub fn tries(&self, view: &View) -> Tries {
        let unproven = (self.settings.allowance(self.price), view.unproven);
        self.settings.tries(unproven, self.proof_allowance(view))
    }

    /// The next directed runs that belong to proofs of races. With `only_proven`, no further race is attempted.
    pub fn proofs(&self, context: &Context<'_>, only_proven: bool) -> Vec<Item> {
        // Beside unseen code, only a meeting proves an unordered race. Such races share the runs of one allowance.
        let needs_meeting = |group: &OpenGroup| group.is_unordered && !group.is_proven && !group.is_shared;
        let count = context.view.open.iter().filter(|group| needs_meeting(group)).count() as u32;
        let shared = |max: u32| context.allowance.at_most(max.saturating_mul(count)) / count;
        self.batch(context, |group, max| match group {
            OpenGroup { is_leading: true, .. } => max,
            _ if only_proven => 0,
            _ if needs_meeting(group) => shared(max).max(PROOF_TRIES).min(max),
            OpenGroup {
                is_urgent: true,
                is_proven: false,
                ..
            } => max.min(PROOF_TRIES),
            _ => 0,
        })
    }

    /// The next work items for the open groups of candidates. `until` gives the number of tries that a group is to reach, from its maximum.
    fn batch(&self, context: &Context<'_>, until: impl Fn(&OpenGroup, u32) -> u32) -> Vec<Item> {
        let usual = self.tries(context.view);
        let item = |(index, group): (usize, &OpenGroup)| {
            let max = match group.is_shared && !group.is_proven {
                true => context.allowance.at_most(usual.max).max(1),
                false => usual.max,
            };
            let until = until(group, max);
            // A group that has its tries already is resolved by an item without runs.
            (group.tries < until || group.tries >= max).then_some(Item::Try {
                group: index,
                until,
                tries: Tries { max, ..usual },
            })
        };
        let groups = context.view.open.iter().enumerate();
        groups.filter_map(item).take(BATCH as usize).collect()
    }
}

impl Search for Directed {
    fn weight(&self, _: &View) -> u64 {
        WEIGHT
    }

    fn allowance(&self, of: &Allowances) -> Allowance {
        of.directed
    }

    fn detects(&self) -> bool {
        false
    }

    fn next(&mut self, context: &Context<'_>) -> Vec<Item> {
        if context.scope != Scope::Whole {
            return Vec::new();
        }
        let step = if self.tries_singly { 1 } else { u32::MAX };
        let least = context.view.open.iter().map(|group| group.tries).min().unwrap_or(0);
        let round = (2 * least).max(PROOF_TRIES);
        let mut items = self.batch(context, |group, max| {
            max.min(round).min(group.tries.saturating_add(step))
        });
        // An item names its group by an index, which holds for one turn.
        items.truncate(if self.tries_singly { 1 } else { items.len() });
        items
    }
}
