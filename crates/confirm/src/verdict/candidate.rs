//! A candidate before the judge: what is asked, and what its runs have shown so far.

use crate::outcome::stall::{TOLERATED_NS, has_long_stall};
use crate::run::Run;
use crate::run::records::Of;
use crate::verdict::hang;
use crate::verdict::proof::Proof;
use deadheat_model::{Harm, SiteId, ThreadId};
use deadheat_wire::extension::StallLimit;
use deadheat_wire::plan::{Mode, Plan, Policy, Scheduling, Side, Targets};
use deadheat_wire::record::{Meeting, Notice, Unordered, UnseenPlace};
use std::sync::Arc;

/// How candidates are tried.
#[derive(Clone, Debug)]
pub struct Rules {
    /// Tries per candidate.
    pub tries: u32,
    /// Stop early by the stated rules: after half the tries once harm is shown; after
    /// [`UNREACHED`] tries in which no target statement was executed.
    pub early: bool,
    /// Tries after which a candidate that is proven is settled.
    pub tries_if_proven: u32,
    /// Whether the first tries run both orders of a race to look for failures.
    pub both_orders: bool,
    /// Seed of a candidate's first try; the others follow.
    pub seed: u64,
    /// Probability of a switch at scheduling points that are not targets, in 1/1024.
    pub switch: u32,
    /// Postponements per thread and statement.
    pub postponements: u32,
    /// Everything else of the plan.
    pub plan: Plan,
}

/// Tries after which a candidate is given up if none of its statements was ever executed.
pub const UNREACHED: u32 = 5;

/// One try in so many is an undirected walk: the algorithm holds a thread back at its statement, and what only
/// happens when it runs through (a lost wake-up between test and wait, say) never does.
pub(crate) const WALK: u32 = 4;

impl Rules {
    /// The usual rules.
    pub fn new(seed: u64) -> Rules {
        let plan = Plan::new(Mode::Schedule, Policy::Fifo);
        Rules {
            tries: 20,
            early: true,
            tries_if_proven: u32::MAX,
            both_orders: true,
            seed,
            switch: 205,
            postponements: 200,
            plan,
        }
    }

    /// The tries in which either order of a meeting is continued without directing: the first third.
    pub fn ordered(&self) -> u32 {
        if self.both_orders {
            self.tries.min(self.tries_if_proven).div_ceil(3).max(2)
        } else {
            0
        }
    }

    /// The plan of a case's next try. First comes the schedule in which the pair was seen, if there is one. Every
    /// [`WALK`]th try directs nothing: it postpones nobody, and still sees a meeting when there is one.
    pub fn try_plan(&self, case: &Case) -> Plan {
        let plan = self.usual_plan(case);
        match case.hang_lasts {
            Some(false) => hang::patient(plan),
            _ => plan,
        }
    }

    fn usual_plan(&self, case: &Case) -> Plan {
        let number = case.tries;
        if let (0, Some(seen)) = (number, case.seen.clone()) {
            return self.plan.scheduled(Mode::Confirm(case.targets.clone()), seen);
        }
        let mut plan = self.directed_or_walk(&case.targets, number);
        if let Policy::RaceDirected { last, .. } = &mut plan.policy {
            *last = case.last;
        }
        if case.keeps_sleeps {
            let limit = StallLimit { ns: TOLERATED_NS, fast_steps: 0 };
            plan.extension.second.stall_limit.get_or_insert(limit);
        }
        if number.is_multiple_of(WALK) && case.hits == 0 {
            plan.extension.third.first_patience = case.run_steps;
        }
        plan.extension.third.postpones_at = case.address.filter(|_| number % WALK == 1 && case.met == 0 && !case.keeps_sleeps);
        plan
    }

    /// A try directed at these statements, or the walk of that number.
    pub(crate) fn directed_or_walk(&self, targets: &Targets, number: u32) -> Plan {
        let mut plan = self.directed(targets, number);
        if let (Policy::RaceDirected { postponements, .. }, true) = (&mut plan.policy, number % WALK == WALK - 1) {
            *postponements = 0;
        }
        plan
    }

    /// A run directed at these statements, with the seed of this number.
    pub fn directed(&self, targets: &Targets, number: u32) -> Plan {
        self.turned(targets, number, None)
    }

    /// The same, with one statement's thread going first where the two meet.
    pub fn turned(&self, targets: &Targets, number: u32, sooner: Option<Side>) -> Plan {
        let policy = Policy::RaceDirected {
            seed: self.seed.wrapping_add(number.into()),
            switch: self.switch,
            postponements: self.postponements,
            flip: None,
            last: None,
            sooner,
        };
        Plan {
            mode: Mode::Confirm(targets.clone()),
            policy,
            ..self.plan.clone()
        }
    }
}

/// The same plan with one meeting resolved the other way.
pub fn flipped(plan: &Plan, meeting: u32) -> Plan {
    let mut plan = plan.clone();
    if let Policy::RaceDirected { flip, .. } = &mut plan.policy {
        *flip = Some(meeting);
    }
    plan
}

/// Why a candidate is not tried any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settled {
    /// All tries were made.
    Tried,
    /// Harm is shown.
    Harmful,
    /// Its statements are never executed.
    Unreached,
    /// It is proven, and no runs are left to look for a failure that it causes.
    Proven,
    /// A hand-off orders it, and the search has tested every edge.
    HandOff,
}

/// The meetings of a run that are this pair's.
pub fn meetings<'r>(pair: &Targets, run: &'r Run) -> impl Iterator<Item = &'r Of<Meeting>> {
    let own = |m: &&Of<Meeting>| pair.is_pair(m.arriving.access.site, m.postponed.access.site);
    run.records.meetings.iter().filter(own)
}

/// Two accesses of this pair that a run left unordered.
pub fn unordered<'r>(pair: &Targets, run: &'r Run) -> Option<&'r Of<Unordered>> {
    let mut all = run.records.unordered.iter();
    all.find(|u| pair.is_pair(u.first.access.site, u.second.access.site))
}

/// A candidate pair and what its runs have shown.
#[derive(Clone, Debug, Default)]
pub struct Case {
    /// The statements, all copies.
    pub targets: Targets,
    /// Statements of all candidates, ascending: what else may decide how a run ends.
    pub suspicious: Arc<[SiteId]>,
    /// What decided a run that left the pair unordered, locks counted: the first try.
    pub seen: Option<Scheduling>,
    /// An address at which the pair has conflicted, if only a meeting can prove it.
    pub address: Option<u64>,
    /// The scheduling points of a usual run. That many may lie between the two statements.
    pub run_steps: u64,
    /// The statements of a proven race that the pair may follow from, if a prebuilt library may order the pair.
    pub may_follow: Option<Targets>,
    /// Tries so far.
    pub tries: u32,
    /// Tries in which the pair met.
    pub met: u32,
    /// A run has held threads back at these statements, and no two of them were there at once.
    pub is_sequential: bool,
    /// Tries that showed the pair (met or unordered).
    pub hits: u32,
    /// Tries that held threads back at these statements alone, as against those that repeat the schedule in which the pair
    /// was seen and those that direct nothing.
    pub directed: u32,
    /// Those of them that showed it.
    pub directed_hits: u32,
    /// A thread that comes to its statement in the way of the others, as the last try that missed showed: it comes last in
    /// the next one.
    pub(crate) last: Option<ThreadId>,
    /// The last try ended a sleep early, and did little before it missed the pair. A stress test often lasts as long as a sleep, so the
    /// next try ends none early.
    pub(crate) keeps_sleeps: bool,
    /// Tries that were directed at others too.
    pub together: u32,
    /// Tries of which nothing can be said: stopped by a limit.
    pub inconclusive: u32,
    /// Hits whose repetition had another schedule.
    pub unrepeated: u32,
    /// Whether the first hang of a try was one; if not, further tries have a larger bound.
    pub hang_lasts: Option<bool>,
    /// Whether a target statement was executed in some try.
    pub reached: bool,
    /// The unseen code that threads entered in its tries, and that may have ordered the pair.
    pub unseen: Vec<UnseenPlace>,
    /// Whether a try had more accesses of these statements than it could compare.
    pub is_cut: bool,
    /// The execution that shows the pair.
    pub shown: Option<Proof>,
    /// The harm that is laid to the pair; `shown` is then an execution that ends in it.
    pub harm: Option<Harm>,
    /// Set when the candidate is settled.
    pub settled: Option<Settled>,
}

impl Case {
    /// A case for these statements.
    pub fn new(targets: Targets) -> Case {
        Case {
            targets,
            ..Case::default()
        }
    }

    /// Counts a directed try. If it missed the pair, and did not end early, it tells who comes last in the next one.
    pub(crate) fn note_directed(&mut self, plan: &Plan, (run, usual): (&Run, &Run), hit: bool, tells_nothing: bool) {
        let Policy::RaceDirected {
            postponements: 1..,
            last,
            ..
        } = plan.policy
        else {
            return;
        };
        let is_short = run.records.counts().steps < usual.records.counts().steps / 2;
        self.keeps_sleeps = !hit && !self.keeps_sleeps && is_short && has_long_stall(run);
        self.directed += 1;
        self.directed_hits += u32::from(hit);
        if !tells_nothing {
            let let_go = run.records.ended.as_ref().and_then(|ended| ended.let_go);
            self.last = let_go.filter(|thread| Some(*thread) != last);
        }
    }

    /// Keeps what a run could not see: the unseen code that it entered, and accesses beyond a limit.
    pub fn note_unseen(&mut self, run: &Run) {
        for notice in &run.records.notices {
            self.is_cut |= matches!(notice, Notice::Cut { what, .. } if what == deadheat_wire::record::TARGETS_NOT_KEPT);
            let place = match notice {
                Notice::EnteredUnseen(place) => place.clone(),
                Notice::OrderUnknown { place } => UnseenPlace::File(place.clone()),
                _ => continue,
            };
            if !self.unseen.contains(&place) {
                self.unseen.push(place);
            }
        }
    }

    /// Two accesses of this pair that a run left unordered.
    pub fn unordered<'r>(&self, run: &'r Run) -> Option<&'r Of<Unordered>> {
        unordered(&self.targets, run)
    }

    pub(crate) fn settle(&mut self, rules: &Rules) {
        self.settled = if self.tries >= rules.tries || self.shown.is_some() && self.tries >= rules.tries_if_proven {
            Some(Settled::Tried)
        } else if rules.early && self.harm.is_some() && self.tries * 2 >= rules.tries {
            Some(Settled::Harmful)
        } else if rules.early && !self.reached && self.tries >= UNREACHED && self.inconclusive == 0 {
            Some(Settled::Unreached)
        } else {
            None
        };
    }
}
