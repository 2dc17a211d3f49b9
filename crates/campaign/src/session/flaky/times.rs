//! The times of day at which a flaky test is started.

use deadheat_schedule::Rng;

const NANOS_PER_SECOND: u64 = 1_000_000_000;
/// The earliest simulated start time: 2024-01-01 UTC, in seconds since the epoch. Start times lie in the four years that follow it.
const EARLIEST_START_UNIX_SECONDS: u64 = 1_704_067_200;
const START_TIME_RANGE_SECONDS: u64 = 1461 * 86_400;
/// The clock periods whose boundaries runs are made to cross, in seconds: a second, a minute, an hour and a day.
const CLOCK_PERIODS_SECONDS: [u64; 4] = [1, 60, 3600, 86_400];

/// The simulated start time of a run, in nanoseconds since the epoch. Every other run starts shortly before the end of a second, minute,
/// hour or day, so that the test crosses that boundary; the others start anywhere in four years.
pub(super) fn simulated_start_time_ns(seed: u64, run: u32) -> u64 {
    let mut random = Rng::new(seed.rotate_left(32) ^ u64::from(run));
    let second = EARLIEST_START_UNIX_SECONDS + random.bits() % START_TIME_RANGE_SECONDS;
    if run.is_multiple_of(2) {
        return second * NANOS_PER_SECOND + random.bits() % NANOS_PER_SECOND;
    }
    let period = CLOCK_PERIODS_SECONDS[run as usize / 2 % CLOCK_PERIODS_SECONDS.len()];
    // From a microsecond to about a second, evenly on a logarithmic scale.
    let scale = 1000 << (random.bits() % 20);
    second.next_multiple_of(period) * NANOS_PER_SECOND - scale - random.bits() % scale
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_start_on_every_weekday_and_just_before_midnight() {
        let starts = Vec::from_iter((0..400).map(|run| simulated_start_time_ns(1, run)));
        let day = 86_400 * NANOS_PER_SECOND;
        assert!((0..7).all(|weekday| starts.iter().any(|start| start / day % 7 == weekday)));
        assert!(starts.iter().any(|start| day - start % day < 100_000));
    }
}
