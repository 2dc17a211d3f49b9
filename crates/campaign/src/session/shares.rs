//! How the budget is divided among inputs.
//!
//! Each input gets an equal share of the time that is left. With many inputs such a share can be too short for even one
//! run with detection, and then no input would be hunted. So the minimum share grows until one hunt has had enough time.
//! After that, running out of time is taken to be the fault of the input, which may never end.

use crate::budget::{Budget, LARGEST_PART};
use std::time::Duration;

/// The factor by which an input's minimum time share grows after a share was too short for a detection run.
const GROWTH: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct Shares {
    minimum: Duration,
    has_sufficed: bool,
}

impl Shares {
    /// The time budget for the next of the `inputs` remaining inputs. None if the session has no time limit.
    pub fn next(&self, budget: &Budget, inputs: u32) -> Option<Duration> {
        budget.share(1).map(|left| self.of(left, inputs))
    }

    fn of(&self, left: Duration, inputs: u32) -> Duration {
        (left / inputs.max(1)).max(self.minimum.min(left / LARGEST_PART))
    }

    /// Records whether the time `share` of an input sufficed for a detection run. Until one has, the minimum share grows.
    pub fn record(&mut self, share: Duration, sufficed: bool) {
        self.has_sufficed |= sufficed;
        if !self.has_sufficed {
            self.minimum = share.saturating_mul(GROWTH);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_grow_only_until_one_suffices() {
        let (left, millis) = (Duration::from_secs(60), Duration::from_millis);
        let mut shares = Shares::default();
        assert_eq!(shares.of(left, 1000), millis(60));
        shares.record(millis(60), false);
        assert_eq!((shares.of(left, 1000), shares.of(left, 2)), (millis(240), left / 2));
        shares.record(millis(240), true);
        shares.record(millis(240), false);
        assert_eq!(shares.of(left, 1000), millis(240));
    }

    #[test]
    fn endless_inputs_leave_time_for_the_others() {
        let (mut shares, left) = (Shares::default(), Duration::from_secs(60));
        (0..10).for_each(|_| shares.record(shares.of(left, 100), false));
        assert_eq!(shares.of(left, 100), left / 4);
    }
}
