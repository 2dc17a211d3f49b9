//! Which candidates get the next directed runs.
//!
//! Unproven candidates are tried in rounds, so that each has some tries before any has all. A proven race gets all its tries at
//! once: they look for the failure that makes it a good finding.

use crate::effort::{Allowance, Tries};
use crate::item::{Item, OpenGroup};

/// The groups of a batch. What they showed is stored after each batch.
const BATCH: usize = 8;
/// A candidate has 1/N of its tries after each round.
const ROUND_DIVISORS: [u32; 3] = [10, 2, 1];
/// The tries of candidates that other tests have tried, at least.
const MIN_SHARED_TRIES: u32 = 1;

/// A batch of directed runs, and the number of tries in it.
pub(crate) struct Batch {
    pub items: Vec<Item>,
    pub tries: u32,
}

/// The next batch. With `first_round`, it has only proven races and the first tries of the others. `shared` limits the
/// tries of candidates that other tests have tried.
pub(crate) fn next(open: &[OpenGroup], tries: Tries, shared: Allowance, first_round: bool) -> Option<Batch> {
    let limits = |group: &OpenGroup| match group.is_shared && !group.is_proven {
        true => Tries {
            max: shared.at_most(tries.max).max(MIN_SHARED_TRIES),
            ..tries
        },
        false => tries,
    };
    let rounds = ROUND_DIVISORS
        .into_iter()
        .take(if first_round { 1 } else { ROUND_DIVISORS.len() });
    rounds
        .map(|divisor| {
            let mut batch = Batch {
                items: Vec::new(),
                tries: 0,
            };
            for (index, group) in open.iter().enumerate() {
                let tries = limits(group);
                let until = if group.is_proven {
                    tries.max
                } else {
                    tries.max.div_ceil(divisor)
                };
                // A group that has its tries already is resolved by an item without runs.
                if batch.items.len() < BATCH && (group.tries < until || group.tries >= tries.max) {
                    batch.tries += until.saturating_sub(group.tries);
                    batch.items.push(Item::Try {
                        group: index,
                        until,
                        tries,
                    });
                }
            }
            batch
        })
        .find(|batch| !batch.items.is_empty())
}
