//! The schedules under which runs look for uses of freed blocks that are no race.

use crate::item::{Choice, Item, Scope};
use crate::policies::Policies;
use crate::schedules::Schedule;

/// Schedules in which critical sections overtake each other. The edge search reverses two only if one reads what the other
/// wrote, and a `free` is no such write.
const OVERTAKING: usize = 24;

/// At most `runs` items: the schedules of the edge search and overtaking ones alternate.
pub(crate) fn items(scope: Scope, searched: &[Schedule], policies: &Policies, runs: u32) -> Vec<Item> {
    let pair = |number: usize| {
        let overtaking =
            (number < OVERTAKING).then(|| Choice::Policy(policies.overtaken(!(number as u32), Vec::new())));
        [searched.get(number).cloned().map(Choice::Search), overtaking]
    };
    let choices = (0..searched.len().max(OVERTAKING)).flat_map(pair).flatten();
    choices
        .take(runs as usize)
        .map(|choice| Item::FreedUses(scope, choice))
        .collect()
}
