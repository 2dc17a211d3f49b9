//! The times of day at which a flaky test is started.

use deadheat_schedule::Rng;

const SECOND: u64 = 1_000_000_000;
/// The earliest simulated start time: 2024-01-01 UTC, in seconds since the epoch. `SPAN` is the four years that follow it.
const FIRST: u64 = 1_704_067_200;
const SPAN: u64 = 1461 * 86_400;
/// The clock periods whose boundaries runs are made to cross, in seconds: a second, a minute, an hour and a day.
const PERIODS: [u64; 4] = [1, 60, 3600, 86_400];

/// The simulated start time of a run, in nanoseconds since the epoch. Every other run starts shortly before the end of a second, minute,
/// hour or day, so that the test crosses that boundary; the others start anywhere in four years.
pub(super) fn start_ns(seed: u64, run: u32) -> u64 {
    let mut random = Rng::new(seed.rotate_left(32) ^ u64::from(run));
    let second = FIRST + random.bits() % SPAN;
    if run.is_multiple_of(2) {
        return second * SECOND + random.bits() % SECOND;
    }
    let period = PERIODS[run as usize / 2 % PERIODS.len()];
    // From a microsecond to about a second, evenly on a logarithmic scale.
    let scale = 1000 << (random.bits() % 20);
    second.next_multiple_of(period) * SECOND - scale - random.bits() % scale
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_start_on_every_weekday_and_just_before_midnight() {
        let starts = Vec::from_iter((0..400).map(|run| start_ns(1, run)));
        let day = 86_400 * SECOND;
        assert!((0..7).all(|weekday| starts.iter().any(|start| start / day % 7 == weekday)));
        assert!(starts.iter().any(|start| day - start % day < 100_000));
    }
}
