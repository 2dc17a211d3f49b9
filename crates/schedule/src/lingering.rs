//! Who ends the process lets the others do first what they can, in seven of eight runs.
//!
//! Where `main` does not wait for its threads, most schedules end before those have done much, and what an order of
//! theirs leads to is hardly seen. Not waited for is who sleeps, who only gives way, and who takes more than
//! [`PATIENCE`] scheduling points.

use crate::{Enabled, PATIENCE, Question, Rng};
use alloc::vec::Vec;
use deadheat_model::Operation;

/// Points at which others give way before the process ends, for each of them.
const COURTESY: u64 = 8;

/// Holds back who is about to end the process.
#[derive(Clone, Debug)]
pub(crate) struct Lingering {
    /// Points that others still get.
    left: u64,
    /// Points in a row at which others gave way.
    ways: u64,
    /// How many of those it waits for, for each thread.
    courtesy: u64,
}

impl Lingering {
    /// For a run of this seed, if it is one of those.
    pub fn drawn(seed: u64) -> Option<Lingering> {
        // A stream of its own: the policy's draws are the same with and without.
        let lingers = !Rng::new(!seed).chance(1, 8);
        lingers.then(Lingering::always)
    }

    /// For a run that is one.
    pub fn always() -> Lingering {
        Lingering {
            left: PATIENCE,
            ways: 0,
            courtesy: COURTESY,
        }
    }

    /// For a run that also waits for threads that yield. A thread may yield in each round of its work, and race after the last.
    pub fn despite_yields() -> Lingering {
        Lingering {
            courtesy: PATIENCE,
            ..Lingering::always()
        }
    }

    /// Who else could run, if somebody is held back.
    pub fn others(&mut self, q: &Question<'_>) -> Option<Vec<Enabled>> {
        let ends = |e: &Enabled| e.next == Operation::End && !e.timeout;
        if self.left == 0 || !q.enabled.iter().any(ends) {
            return None;
        }
        self.left -= 1;
        self.ways = if q.cause.gives_way() { self.ways + 1 } else { 0 };
        let others: Vec<Enabled> = q.enabled.iter().filter(|e| !ends(e)).copied().collect();
        let ready = others.iter().filter(|e| !e.timeout).count() as u64;
        (self.ways <= self.courtesy * ready && ready > 0).then_some(others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cause;
    use deadheat_model::ThreadId;

    fn entry(thread: u32, next: Operation, timeout: bool) -> Enabled {
        Enabled {
            thread: ThreadId(thread),
            next,
            stamp: 0,
            place: 0,
            timeout,
        }
    }

    fn question(cause: Cause, enabled: &[Enabled]) -> Question<'_> {
        Question {
            step: 1,
            running: ThreadId(0),
            cause,
            enabled,
        }
    }

    fn lingering() -> Lingering {
        (0..).find_map(Lingering::drawn).expect("most seeds linger")
    }

    #[test]
    fn others_go_first_but_not_sleepers() {
        let end = entry(0, Operation::End, false);
        let other = entry(1, Operation::Start, false);
        let sleeper = entry(2, Operation::Continue, true);
        let mut l = lingering();
        assert_eq!(
            l.others(&question(Cause::Point, &[end, other, sleeper])),
            Some([other, sleeper].to_vec())
        );
        assert_eq!(l.others(&question(Cause::Point, &[end, sleeper])), None);
        assert_eq!(l.others(&question(Cause::Point, &[other, sleeper])), None);
    }

    #[test]
    fn who_only_gives_way_is_not_waited_for() {
        let enabled = [entry(0, Operation::End, false), entry(1, Operation::Yield, false)];
        let mut l = lingering();
        let waited = (0..100).take_while(|_| l.others(&question(Cause::Yield, &enabled)).is_some());
        assert_eq!(waited.count() as u64, COURTESY);
    }
}
