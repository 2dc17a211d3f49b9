//! Threads that are held back at statements, and who runs meanwhile: what the directed policies share.
//!
//! Postponements are bounded per thread and statement. Past the bound they thin out instead of ending, so that
//! what happens in a hot loop's late rounds can still be met: n arrivals cost bound * (1 + ln(n / bound)), and those
//! between *pass*: a policy may let them go on without a scheduling point ([`HeldBack::passes`]). The monitor against livelocks counts scheduling points, never time: a thread postponed for longer than `patience`
//! points is released; in a long run, until that happens once, only after twice the points that went before it. Threads that only spin, yield or sleep while another is postponed may well wait for that
//! one: see [`HeldBack::idle`].

use crate::{Cause, Enabled, Question, Random, Rng};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use deadheat_model::ThreadId;

/// A postponed thread is released after so many scheduling points, unless the plan says otherwise.
pub const PATIENCE: u64 = 10_000;
/// Most points for which a thread is postponed in a long run: half a second of virtual time.
const LONGEST: u64 = 500_000;
/// Sleepers that get turns may let so much virtual time pass between them, in nanoseconds, before a thread that is
/// postponed is released for them: a program that polls until its time-out has not failed, it was held up. One sleep
/// may be of any length.
const DOZE: u64 = 2_000_000_000;
/// Turns that threads which only yield get, each, before one that is postponed is released for them.
const COURTESY: u64 = 8;
/// The same for a lock that yields a bounded number of times before it parks its thread. A run in which that was in vain so often
/// has a thread that yields until the postponed one acts, and goes back to [`COURTESY`].
pub(crate) const BOUNDED_SPIN: u64 = 100;
pub(crate) const VAIN_SPINS: u32 = 2;

/// See [`HeldBack::loop_credit`].
const CREDIT_PER_YIELD: u64 = 4;

/// The most threads that are postponed at once, since each decision looks at all of them. The earliest and the latest stay.
const MAX_POSTPONED: usize = 256;

/// The bound of arrivals at one statement where nobody is ever postponed.
const UNBOUNDED: u64 = 200;

#[derive(Clone, Copy, Debug)]
struct Postponed {
    thread: ThreadId,
    since: u64,
    statement: u64,
    /// It came to a hot statement at a new address.
    rare: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Arrivals {
    count: u64,
    /// So many of the next ones pass.
    pass: u64,
    /// The lowest and the highest address that they were at, with some slack.
    addresses: Option<(u64, u64)>,
    /// The next one that does not pass is at a new address.
    is_new: bool,
}

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct HeldBack {
    walk: Random,
    postponements: u64,
    patience: u64,
    /// The least patience until a thread was released for having been postponed too long.
    first_patience: u64,
    /// Whether a thread was released for having been postponed too long.
    lost_patience: bool,
    /// Turns that sleepers get before a postponed thread is released for them. Drawn for each run, since a
    /// program that sleeps its way to the statements wants many, and one that sleeps until a postponed thread has
    /// done its work wants few.
    sleeps: u64,
    postponed: Vec<Postponed>,
    /// Whether a thread is among them, by its index.
    is_postponed: Vec<bool>,
    /// How often a thread came to a statement and could have been postponed.
    arrivals: BTreeMap<(ThreadId, u64), Arrivals>,
    /// The statements at which some thread is past the bound.
    hot: BTreeSet<u64>,
    /// Scheduling points in a row at which a thread gave way.
    ways: u64,
    /// How often they were so many that a thread was released.
    vain_spins: u32,
    /// Yields of loops that a postponed thread waits for. A loop that computes cannot be told from one that spins, so
    /// this is earned by the yields at which nobody was postponed: a program that computes for long gets much.
    loop_credit: u64,
    /// The same for a thread at a rare use of a hot statement. The frequent uses of that statement spend `loop_credit` at once.
    rare_credit: u64,
    /// Turns of sleepers since the last release.
    slept: u64,
    /// Deadline of the first of them.
    dozing: Option<u64>,
    /// Who is let go last, if there is a choice.
    last: Option<ThreadId>,
    /// The first that was let go since nobody else worked.
    let_go: Option<ThreadId>,
    /// The last that was let go though others could have been.
    chosen: Option<ThreadId>,
}

impl HeldBack {
    /// Nobody yet, over a walk that switches with probability `switch`/1024.
    pub fn new(seed: u64, switch: u32, postponements: u32, patience: u64) -> HeldBack {
        let mut walk = Random::new(seed, switch);
        let sleeps = patience >> (2 * (1 + walk.rng().below(4)));
        HeldBack {
            walk,
            postponements: u64::from(postponements),
            patience,
            first_patience: 0,
            lost_patience: false,
            sleeps,
            postponed: Vec::new(),
            is_postponed: Vec::new(),
            arrivals: BTreeMap::new(),
            hot: BTreeSet::new(),
            ways: 0,
            vain_spins: 0,
            loop_credit: 0,
            rare_credit: 0,
            slept: 0,
            dozing: None,
            last: None,
            let_go: None,
            chosen: None,
        }
    }

    /// The same, with a thread that is let go last.
    pub fn with_last(self, last: Option<ThreadId>) -> HeldBack {
        HeldBack { last, ..self }
    }

    /// The same, with a larger patience that holds until it has run out once.
    pub fn with_first_patience(self, first_patience: u64) -> HeldBack {
        HeldBack { first_patience, ..self }
    }

    /// Who was let go since nobody else worked: the last one that could have stayed instead of others, else the first.
    pub fn let_go(&self) -> Option<ThreadId> {
        self.chosen.or(self.let_go)
    }

    /// The source of randomness.
    pub fn rng(&mut self) -> &mut Rng {
        self.walk.rng()
    }

    /// Whether nobody is postponed.
    pub fn is_empty(&self) -> bool {
        self.postponed.is_empty()
    }

    /// Whether the thread is postponed.
    pub fn has(&self, thread: ThreadId) -> bool {
        self.is_postponed.get(thread.index()) == Some(&true)
    }

    /// Whether this arrival is one of those between two that count.
    pub fn passes(&mut self, thread: ThreadId, statement: u64) -> bool {
        let Some(arrivals) = self.arrivals.get_mut(&(thread, statement)) else {
            return false;
        };
        let passes = arrivals.pass > 0;
        arrivals.pass -= u64::from(passes);
        arrivals.count += u64::from(passes);
        passes
    }

    /// An arrival outside the range of the statement's addresses so far does not pass: a helper that is hot on one
    /// object may be used once on another. The range at least doubles each time, so there are few such arrivals.
    pub fn note_address(&mut self, thread: ThreadId, statement: u64, address: u64) {
        let Some(arrivals) = self.arrivals.get_mut(&(thread, statement)) else {
            return;
        };
        let (low, high) = arrivals.addresses.get_or_insert((address, address));
        let width = *high - *low;
        arrivals.is_new |= !(*low..=*high).contains(&address);
        if address < *low {
            (*low, arrivals.pass) = (address.min(low.saturating_sub(width)), 0);
        } else if address > *high {
            (*high, arrivals.pass) = (address.max(high.saturating_add(width)), 0);
        }
    }

    /// Postpones the thread unless the arrival passes, and thins out what comes past the bound of its statement.
    pub fn postpone(&mut self, step: u64, thread: ThreadId, statement: u64) {
        if self.passes(thread, statement) {
            return;
        }
        let arrivals = self.arrivals.entry((thread, statement)).or_default();
        arrivals.count += 1;
        let bound = if self.postponements > 0 {
            self.postponements
        } else {
            UNBOUNDED
        };
        if arrivals.count > bound {
            self.hot.insert(statement);
            arrivals.pass = self.walk.rng().below(1 + 2 * arrivals.count / bound);
        }
        let rare = core::mem::take(&mut arrivals.is_new) && arrivals.count > bound;
        if self.postponements > 0 {
            if self.postponed.len() == MAX_POSTPONED {
                self.remove(MAX_POSTPONED / 2);
            }
            self.is_postponed.resize(self.is_postponed.len().max(thread.index() + 1), false);
            self.is_postponed[thread.index()] = true;
            self.postponed.push(Postponed {
                thread,
                since: step,
                statement,
                rare,
            });
        }
    }

    /// The running thread goes on past a statement at which it passes.
    pub fn passed(&mut self) {
        self.ways = 0;
    }

    /// Lets go those threads that do not pass the test.
    pub fn keep(&mut self, test: impl Fn(ThreadId) -> bool) {
        self.postponed.retain(|p| {
            self.is_postponed[p.thread.index()] = test(p.thread);
            self.is_postponed[p.thread.index()]
        });
    }

    /// Lets go the postponed thread at this position.
    fn remove(&mut self, at: usize) -> ThreadId {
        let thread = self.postponed.remove(at).thread;
        self.is_postponed[thread.index()] = self.postponed.iter().any(|p| p.thread == thread);
        thread
    }

    /// Takes a random thread out of the postponed set (algorithm 1, line 27).
    fn release(&mut self) -> Option<ThreadId> {
        let several = self.postponed.len() > 1;
        // A hot statement comes again soon; its rare use does not.
        let has_rare = self.postponed.iter().any(|p| p.rare);
        let gives_way = |p: &Postponed| has_rare && !p.rare && self.hot.contains(&p.statement);
        let others = self
            .postponed
            .iter()
            .filter(|p| !several || Some(p.thread) != self.last || gives_way(p));
        let only_rare = others.clone().all(|p| p.rare);
        let others = others.filter(|p| only_rare || !p.rare);
        let others: Vec<ThreadId> = others.map(|p| p.thread).collect();
        if others.is_empty() {
            return None;
        }
        let released = others[self.walk.rng().below(others.len() as u64) as usize];
        (self.ways, self.slept, self.dozing) = (0, 0, None);
        self.keep(|thread| thread != released);
        self.let_go.get_or_insert(released);
        if several {
            self.chosen = Some(released);
        }
        Some(released)
    }

    /// Who runs next of those that are not postponed, or whom to release; `last` only if there is nobody else.
    pub fn go_on(&mut self, q: &Question<'_>, last: Option<ThreadId>) -> ThreadId {
        let (longest, least) = match self.lost_patience {
            true => (0, self.patience),
            false => (LONGEST, self.patience.max(self.first_patience)),
        };
        let overdue = |p: &Postponed| q.step.saturating_sub(p.since) > (2 * p.since).min(longest).max(least);
        if let Some(at) = self.postponed.iter().position(overdue) {
            self.lost_patience = true;
            return self.remove(at);
        }
        let computes = q.cause == Cause::Spin && self.spends_loop_credit();
        self.ways = if q.cause.gives_way() && !computes {
            self.ways + 1
        } else {
            0
        };
        if !computes && let Some(run) = self.idle(q) {
            return run;
        }
        let is_postponed = &self.is_postponed;
        let free = |e: &Enabled| is_postponed.get(e.thread.index()) != Some(&true);
        let others = |e: &Enabled| free(e) && Some(e.thread) != last;
        let picked = last.and_then(|_| self.walk.pick(q, others));
        picked
            .or_else(|| self.walk.pick(q, free))
            .unwrap_or_else(|| q.oldest_or_running())
    }

    /// A loop yields: whether it is taken to compute although a thread is postponed.
    fn spends_loop_credit(&mut self) -> bool {
        if !self.postponed.iter().any(|p| p.rare) {
            self.rare_credit += CREDIT_PER_YIELD;
        } else if self.rare_credit > 0 {
            self.rare_credit -= 1;
            return true;
        }
        if self.postponed.is_empty() {
            self.loop_credit += CREDIT_PER_YIELD;
            return false;
        }
        let spends = self.loop_credit > 0;
        self.loop_credit -= u64::from(spends);
        spends
    }

    /// Whom to run if nobody works: of the threads that are not postponed, all spin, yield, sleep or wait.
    ///
    /// Sleepers go first, for a while: a program that sleeps before it comes to the statements is common, and time
    /// does not order accesses. A thread that yields gets a few more turns, as it may do so out of courtesy; one that
    /// was seen to spin gets none. Then a postponed thread is released: the others may wait for what it
    /// would do.
    fn idle(&mut self, q: &Question<'_>) -> Option<ThreadId> {
        if self.postponed.is_empty() {
            self.dozing = None;
            return None;
        }
        let gave_way = |e: &Enabled| q.cause.gives_way() && e.thread == q.running;
        let free = || q.enabled.iter().filter(|e| !self.has(e.thread));
        let may_be_bounded = q.cause == Cause::Yield && self.vain_spins < VAIN_SPINS;
        let each = if may_be_bounded { BOUNDED_SPIN } else { COURTESY };
        let turns = each * free().filter(|e| !e.timeout).count() as u64;
        if free().any(|e| !e.timeout && !gave_way(e)) {
            // Threads that hand the turn round among themselves do not work either.
            return if self.ways > turns { self.release_for_yields(q) } else { None };
        }
        let sleeper = q.oldest(|e| e.timeout).and_then(|t| q.entry(t));
        if self.slept < self.sleeps
            && let Some(sleeper) = sleeper
            && sleeper.stamp.saturating_sub(*self.dozing.get_or_insert(sleeper.stamp)) <= DOZE
        {
            self.slept += 1;
            return Some(sleeper.thread);
        }
        if q.cause == Cause::Yield && q.can_go_on() && self.ways <= turns {
            return Some(q.running);
        }
        self.release_for_yields(q)
    }

    fn release_for_yields(&mut self, q: &Question<'_>) -> Option<ThreadId> {
        self.vain_spins = self.vain_spins.saturating_add(u32::from(q.cause == Cause::Yield));
        self.release()
    }

    /// The walk's short way; only where nobody is postponed.
    pub fn stays(&mut self, step: u64, next: &deadheat_model::Operation) -> bool {
        let stays = crate::Policy::stays(&mut self.walk, step, next);
        if stays {
            self.ways = 0;
        }
        stays
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_thread_gives_way_to_a_rare_use_only_at_a_hot_statement() {
        let (rare, last) = (ThreadId(1), ThreadId(2));
        let (hot, cold) = (0, 1);
        for (statement, released) in [(hot, last), (cold, rare)] {
            let mut held = HeldBack::new(0, 0, 1, PATIENCE).with_last(Some(last));
            for address in [8, 8, 8, 800] {
                held.keep(|_| false);
                held.note_address(rare, hot, address);
                held.postpone(0, rare, hot);
            }
            held.postpone(0, last, statement);
            assert_eq!(held.release(), Some(released));
        }
    }

    #[test]
    fn of_very_many_threads_the_earliest_and_the_latest_stay_postponed() {
        let mut held = HeldBack::new(0, 0, 1, PATIENCE);
        (0..1000).for_each(|thread| held.postpone(0, ThreadId(thread), 0));
        let postponed = Vec::from_iter((0..1000).filter(|thread| held.has(ThreadId(*thread))));
        assert_eq!(postponed, Vec::from_iter((0..128).chain(872..1000)));
    }
}
