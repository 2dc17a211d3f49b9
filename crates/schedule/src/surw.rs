//! `surw`: uniform random walk by remaining work (Zhao, Wolff, Mathur and Roychoudhury, ASPLOS 2025). The next thread
//! is drawn with the number of points that it still has ahead as weight, by the counts of an earlier run; then each
//! interleaving of threads that do not wait for each other is as likely as any other, where a plain walk all but
//! never lets a short thread come late.
//!
//! Either all scheduling points count, or, as in the paper, a chosen subset of events: those at one object of
//! synchronisation or one racing variable. Then a thread is meant to make the next of those, drawn by weight, and who comes to one without being
//! meant waits; of the others anybody runs. A thread without a count, or past it, has weight one.

use crate::overtaken::object;
use crate::{Answer, Enabled, Policy, Question, Rng};
use alloc::vec::Vec;
use deadheat_model::{Operation, ThreadId};

/// A timed wait is let run out in one of so many points at which another thread could run.
const TIMEOUT_ONE_IN: u64 = 256;

/// Draws threads by what they have ahead.
#[derive(Clone, Debug)]
pub struct Surw {
    rng: Rng,
    /// Points that each thread has ahead.
    ahead: Vec<u64>,
    /// The object whose events count, if not all do.
    object: Option<u64>,
    /// Who makes the next of those.
    meant: Option<ThreadId>,
}

impl Surw {
    /// By the points that each thread had in an earlier run; those at an object alone if there is one.
    pub fn new(seed: u64, counts: Vec<u64>, object: Option<u64>) -> Surw {
        Surw {
            rng: Rng::new(seed),
            ahead: counts,
            object,
            meant: None,
        }
    }

    /// Draws one of the threads by weight.
    fn draw<'e>(&mut self, threads: impl Iterator<Item = &'e Enabled> + Clone) -> Option<ThreadId> {
        let all: u64 = threads.clone().map(|e| self.weight(e.thread)).sum();
        let mut left = self.rng.below(all);
        threads.map(|e| e.thread).find(|thread| {
            let weight = self.weight(*thread);
            let hit = left < weight;
            left = left.saturating_sub(weight);
            hit
        })
    }

    fn goes(&mut self, thread: ThreadId) {
        if let Some(ahead) = self.ahead.get_mut(thread.index()) {
            *ahead = ahead.saturating_sub(1);
        }
    }

    /// Who runs where the events at one object count.
    fn at_object(&mut self, address: u64, ready: &[&Enabled]) -> Option<ThreadId> {
        let counts = |e: &Enabled| match &e.next {
            Operation::Access(access) => !access.kind.is_atomic() && access.bytes.start == address,
            _ => object(e).is_some_and(|(at, _)| at == address),
        };
        if !ready.iter().any(|e| Some(e.thread) == self.meant) {
            self.meant = self.draw(ready.iter().copied());
        }
        let may_run = |e: &&&Enabled| Some(e.thread) == self.meant || !counts(e);
        let may_run: Vec<&Enabled> = ready.iter().filter(may_run).copied().collect();
        let picked = may_run.get(self.rng.below(may_run.len() as u64) as usize)?;
        if counts(picked) {
            self.goes(picked.thread);
            self.meant = None;
        }
        Some(picked.thread)
    }

    fn weight(&self, thread: ThreadId) -> u64 {
        self.ahead.get(thread.index()).copied().unwrap_or(1).max(1)
    }
}

impl Policy for Surw {
    fn choose(&mut self, q: &Question<'_>) -> Answer {
        let asleep = q.enabled.iter().filter(|e| e.timeout).count() as u64;
        if asleep > 0 && self.rng.chance(1, TIMEOUT_ONE_IN) {
            let at = self.rng.below(asleep) as usize;
            if let Some(e) = q.enabled.iter().filter(|e| e.timeout).nth(at) {
                return Answer::run(e.thread);
            }
        }
        let gave_way = |t: ThreadId| q.cause.gives_way() && t == q.running;
        let ready = || q.enabled.iter().filter(|e| !e.timeout && !gave_way(e.thread));
        if let Some(address) = self.object {
            let ready: Vec<&Enabled> = ready().collect();
            let run = self.at_object(address, &ready);
            return Answer::run(run.unwrap_or_else(|| q.oldest_or_running()));
        }
        let Some(thread) = self.draw(ready()) else {
            return Answer::run(q.oldest_or_running());
        };
        self.goes(thread);
        Answer::run(thread)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cause;
    use deadheat_model::{ObjectId, ObjectKind};

    fn entry(thread: u32, address: u64) -> Enabled {
        let object = ObjectId { address, generation: 0 };
        Enabled {
            place: 0,
            thread: ThreadId(thread),
            next: Operation::Acquire(ObjectKind::Mutex, object),
            stamp: 0,
            timeout: false,
        }
    }

    #[test]
    fn who_comes_to_the_object_without_being_meant_waits() {
        // Who is meant runs, and whoever comes to something else; the third comes to the object in none of these steps.
        let mut went = [0; 3];
        for seed in 0..500 {
            let mut policy = Surw::new(seed, alloc::vec![3, 1, 1], Some(64));
            let enabled = [entry(0, 64), entry(1, 64), entry(2, 128)];
            let running = ThreadId(2);
            let mut runs = (0..20).map(|step| {
                let question = Question {
                    step,
                    running,
                    cause: Cause::Point,
                    enabled: &enabled,
                };
                policy.choose(&question).run
            });
            let first = runs.find(|run| *run != running);
            went[first.map_or(2, ThreadId::index)] += 1;
        }
        assert!((260..340).contains(&went[0]), "{went:?}");
        assert!((70..130).contains(&went[1]), "{went:?}");
    }
}
