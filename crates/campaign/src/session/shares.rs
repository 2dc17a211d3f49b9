//! How the budget is divided among inputs.
//!
//! Each input gets an equal share of the time that is left. With many inputs such a share can be too short for even one
//! run with detection, and then no input would be hunted. So the minimum share grows until one hunt has had enough time.
//! After that, running out of time is taken to be the fault of the input, which may never end.

use crate::budget::{Budget, MAX_BUDGET_SHARE_DIVISOR};
use std::time::Duration;

/// The factor by which an input's minimum time share grows after a share was too short for a detection run.
const MIN_SHARE_GROWTH_FACTOR: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct InputTimeShares {
    minimum: Duration,
    has_any_share_sufficed: bool,
}

impl InputTimeShares {
    /// The time budget for the next of the `inputs` remaining inputs. None if the session has no time limit.
    pub fn next_input_budget(&self, budget: &Budget, inputs: u32) -> Option<Duration> {
        budget.share(1).map(|left| self.time_per_input(left, inputs))
    }

    fn time_per_input(&self, left: Duration, inputs: u32) -> Duration {
        (left / inputs.max(1)).max(self.minimum.min(left / MAX_BUDGET_SHARE_DIVISOR))
    }

    /// Records whether the time `share` of an input sufficed for a detection run. Until one has, the minimum share grows.
    pub fn record_share_outcome(&mut self, share: Duration, sufficed: bool) {
        self.has_any_share_sufficed |= sufficed;
        if !self.has_any_share_sufficed {
            self.minimum = share.saturating_mul(MIN_SHARE_GROWTH_FACTOR);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_grow_only_until_one_suffices() {
        let (left, millis) = (Duration::from_secs(60), Duration::from_millis);
        let mut shares = InputTimeShares::default();
        assert_eq!(shares.time_per_input(left, 1000), millis(60));
        shares.record_share_outcome(millis(60), false);
        assert_eq!(
            (shares.time_per_input(left, 1000), shares.time_per_input(left, 2)),
            (millis(240), left / 2)
        );
        shares.record_share_outcome(millis(240), true);
        shares.record_share_outcome(millis(240), false);
        assert_eq!(shares.time_per_input(left, 1000), millis(240));
    }

    #[test]
    fn endless_inputs_leave_time_for_the_others() {
        let (mut shares, left) = (InputTimeShares::default(), Duration::from_secs(60));
        (0..10).for_each(|_| shares.record_share_outcome(shares.time_per_input(left, 100), false));
        assert_eq!(shares.time_per_input(left, 100), left / 4);
    }
}
