//! The runs that look for uses after free that are not data races.

use crate::effort::{Allowance, SAMPLE};
use crate::item::{Choice, Item, Scope};
use crate::policies::Policies;
use crate::search::{Allowances, Context, Others, Search, View};

/// The search for uses after free. After the default schedule, those of the edge search alternate with ones that reorder critical sections.
/// The edge search reverses two sections only if one reads what the other wrote, and a `free` is no such write.
#[derive(Debug, Default)]
pub(crate) struct FreedUses {
    has_checked_baseline: bool,
    /// The number of runs so far that replayed a schedule of the edge search. `overtaking` counts those that reordered critical sections.
    recorded: u32,
    overtaking: u32,
}

impl Search for FreedUses {
    fn weight(&self, _: &View) -> u64 {
        1
    }

    fn allowance(&self, of: &Allowances) -> Allowance {
        of.others.repeats(of.detecting)
    }

    fn inform(&self, runs: u32, others: &mut Others) {
        others.runs += runs;
    }

    fn next(&mut self, context: &Context<'_>) -> Vec<Item> {
        let Context { settings, scope, .. } = *context;
        if scope == Scope::Whole && !std::mem::replace(&mut self.has_checked_baseline, true) {
            return vec![Item::FreedUses(scope, Choice::Baseline)];
        }
        let runs = settings.optional(context.allowance.runs());
        if !context.traits.frees || context.view.has_harmful_race {
            return Vec::new();
        }
        let mut choices = Vec::new();
        let overtaking = SAMPLE.min(runs / 2);
        let recorded = context.recorded.get(self.recorded as usize);
        if let Some(schedule) = recorded.filter(|_| self.recorded < runs - overtaking) {
            choices.push(Choice::Search(schedule.clone()));
            self.recorded += 1;
        }
        if self.overtaking < overtaking {
            let policies = Policies::new(settings.seed, settings.switch, &context.first.thread_steps);
            choices.push(Choice::Policy(policies.overtaken(!self.overtaking)));
            self.overtaking += 1;
        }
        Vec::from_iter(choices.into_iter().map(|choice| Item::FreedUses(scope, choice)))
    }
}
