//! Chooses the operations before which a run with [ranked pauses](deadheat_model::search::ThreadPauseLength::Ranked) pauses a thread.
//!
//! A pause tests a place only if other threads still have work to do, so each pause hides the places that follow it. Pauses are
//! therefore rare, and go where bugs are likely. Atomicity violations and lost wake-ups need a pause in a *window*: before a thread
//! waits, or before it changes the object of its previous operation again. The first operations at a location get the longest pauses,
//! since the many later ones have other chances.
//!
//! The weights were chosen on the tuning half of the corpus. Equal weights for all operations lose a quarter of the bugs that need a search.

use crate::Rng;
use hashbrown::HashMap;
use rustc_hash::FxBuildHasher;

/// The denominator of the pause probabilities. It is also the range of the random part of a pause's rank, which orders the paused threads
/// for resuming.
const PROBABILITY_DENOMINATOR: u64 = 1024;
/// The number of operations at one location after which pauses there become increasingly rare.
const OPERATIONS_BEFORE_RARER_PAUSES: u64 = 16;
/// After this many operations of a run, the runtime may execute those at frequently reached locations without asking the policy.
const MAX_FULLY_OBSERVED_OPERATIONS: u64 = 1 << 16;

/// Chooses at random the operations before which a thread is paused, and gives each pause a rank; the lowest rank resumes first. It counts
/// the run's operations, to make pauses rarer at frequent locations.
#[derive(Clone, Debug, Default)]
pub(super) struct RandomThreadPauseChooser {
    /// The operations so far at each location.
    counts: HashMap<u64, u64, FxBuildHasher>,
    operations: u64,
    /// The minimum probability, in units of 1/`PROBABILITY_DENOMINATOR`, of a pause at an untested edge: a pair of conflicting operations whose reverse order
    /// no run has tried. It gives a run with few such edges about one such pause.
    min_untested_pause_chance: u64,
}

impl RandomThreadPauseChooser {
    /// Creates the state for one run. `untested` is the number of edges (pairs of conflicting operations) whose reverse order no run has
    /// tried.
    pub fn new(untested: usize) -> RandomThreadPauseChooser {
        RandomThreadPauseChooser {
            min_untested_pause_chance: PROBABILITY_DENOMINATOR / untested.max(1) as u64,
            ..RandomThreadPauseChooser::default()
        }
    }

    /// Decides at random whether to pause before an operation, and returns the rank of the pause. Pauses of lower rank end first.
    pub fn draw_pause_and_resume_order(
        &mut self,
        rng: &mut Rng,
        location: u64,
        is_window: bool,
        is_untested: bool,
    ) -> Option<u64> {
        let count = self.counts.entry(location).or_default();
        (*count, self.operations) = (*count + 1, self.operations + 1);
        let (chance, least_rank) = match (is_window, is_untested) {
            (false, false) => (32, 0),
            (false, true) => (self.min_untested_pause_chance.max(200), 256),
            (true, false) => (400, 512),
            (true, true) => (self.min_untested_pause_chance.max(700), 1024),
        };
        let is_paused = rng.chance(
            chance * OPERATIONS_BEFORE_RARER_PAUSES,
            PROBABILITY_DENOMINATOR * OPERATIONS_BEFORE_RARER_PAUSES.max(*count),
        );
        is_paused.then(|| least_rank + rng.below(PROBABILITY_DENOMINATOR) / *count)
    }

    /// Whether the runtime must still report every operation to the policy, which is the case only early in a run.
    #[inline]
    pub fn needs_every_operation(&self) -> bool {
        self.operations < MAX_FULLY_OBSERVED_OPERATIONS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    #[test]
    fn windows_and_untested_edges_get_more_pauses() {
        let pauses = |(is_window, is_untested)| {
            let (mut ranks, mut rng) = (RandomThreadPauseChooser::default(), Rng::new(1));
            (0..1000)
                .filter_map(|location| ranks.draw_pause_and_resume_order(&mut rng, location, is_window, is_untested))
                .count()
        };
        let counts = [(false, false), (false, true), (true, false), (true, true)].map(pauses);
        assert!(counts[0] > 0 && counts.is_sorted() && counts[3] < 1000, "{counts:?}");
    }

    #[test]
    fn the_pauses_of_a_long_loop_thin_out_but_do_not_end() {
        let (mut ranks, mut rng) = (RandomThreadPauseChooser::default(), Rng::new(1));
        let rounds = Vec::from_iter(
            (0..100_000).filter(|_| ranks.draw_pause_and_resume_order(&mut rng, 7, true, true).is_some()),
        );
        assert!(rounds.len() < 200 && rounds.last() > Some(&50_000), "{rounds:?}");
    }
}
