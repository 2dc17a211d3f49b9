//! The policy that a plan asks for. This crate does not know the plan's layout: the runtime hands its
//! values over one by one.
//!
//! Whatever the policy, a thread that arrives at one statement of the pair while another stands before the
//! other is reported as a meeting: a replayed schedule shows its meetings again under their old numbers, and
//! an ordinary schedule may happen to make one.

use crate::lingering::Lingering;
use crate::racing::Meetings;
use crate::{
    Answer, Cause, CycleDirected, CycleParameters, Deviation, Deviations, Enabled, Fifo, Newest,
    Overtaken, Parameters, Pct, Policy, Pos, Question, RaceDirected, RacingPair, Random, Replay, Search, Stale, Surw,
    Turn,
};
use alloc::boxed::Box;
use alloc::vec::Vec;
use deadheat_model::{Operation, ThreadId};

/// A policy by its parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// [`Fifo`].
    Fifo {
        /// A thread loses the turn after so many scheduling points in a row; 0: never for that reason.
        quantum: u32,
    },
    /// [`Newest`].
    Newest {
        /// Of the schedule in between, see [`Fifo`].
        quantum: u32,
    },
    /// [`Random`].
    Random {
        /// Seed.
        seed: u64,
        /// Probability of a switch, in 1/1024.
        switch: u32,
    },
    /// [`RaceDirected`].
    RaceDirected(Parameters),
    /// [`CycleDirected`].
    CycleDirected(CycleParameters),
    /// [`Pct`].
    Pct {
        /// Seed.
        seed: u64,
        /// Ordered events that the bug needs.
        depth: u32,
        /// Points of a run, about.
        steps: u64,
    },
    /// [`Pos`].
    Pos {
        /// Seed.
        seed: u64,
    },
    /// [`Surw`].
    Surw {
        /// Seed.
        seed: u64,
        /// Points of each thread in an earlier run; at the object, if there is one.
        counts: Vec<u64>,
        /// Only the order of what is done to this object is walked.
        object: Option<u64>,
    },
    /// [`Overtaken`].
    Overtaken {
        /// Seed.
        seed: u64,
        /// Probability of a switch, in 1/1024.
        switch: u32,
    },
    /// [`Stale`].
    Stale {
        /// Seed.
        seed: u64,
    },
    /// [`Deviations`].
    Deviations {
        /// Of the schedule in between, see [`Fifo`].
        quantum: u32,
        /// The thread that has the turn.
        first: ThreadId,
        /// The switches.
        switches: Vec<Deviation>,
    },
    /// [`Replay`].
    Replay {
        /// The recorded switches, ascending.
        turns: Vec<Turn>,
    },
}

#[derive(Clone, Debug)]
enum One {
    Fifo(Fifo),
    Newest(Newest),
    Random(Random),
    RaceDirected(RaceDirected),
    CycleDirected(CycleDirected),
    Pct(Pct),
    Pos(Pos),
    Surw(Surw),
    Overtaken(Overtaken),
    Stale(Stale),
    Deviations(Deviations),
    Replay(Replay),
}

/// One of the policies.
#[derive(Clone, Debug)]
pub struct AnyPolicy {
    one: One,
    pair: RacingPair,
    meetings: Meetings,
    lingering: Option<Lingering>,
    search: Option<Box<Search>>,
}

impl AnyPolicy {
    /// The policy of this kind, in a run that watches this pair (the default one if it watches none).
    pub fn from_plan(kind: Kind, pair: RacingPair) -> AnyPolicy {
        let lingering = match kind {
            Kind::Random { seed, .. }
            | Kind::Pct { seed, .. }
            | Kind::Pos { seed }
            | Kind::Surw { seed, .. }
            | Kind::Overtaken { seed, .. }
            | Kind::Stale { seed }
            | Kind::RaceDirected(Parameters { seed, .. }) => Lingering::drawn(seed),
            Kind::Newest { .. } => Some(Lingering::despite_yields()),
            _ => None,
        };
        let one = match kind {
            Kind::Fifo { quantum } => One::Fifo(Fifo::new(quantum)),
            Kind::Newest { quantum } => One::Newest(Newest::new(quantum)),
            Kind::Random { seed, switch } => One::Random(Random::alone(seed, switch)),
            Kind::RaceDirected(parameters) => One::RaceDirected(RaceDirected::new(pair.clone(), parameters)),
            Kind::CycleDirected(parameters) => One::CycleDirected(CycleDirected::new(parameters)),
            Kind::Pct { seed, depth, steps } => One::Pct(Pct::new(seed, depth, steps)),
            Kind::Pos { seed } => One::Pos(Pos::new(seed)),
            Kind::Surw { seed, counts, object } => One::Surw(Surw::new(seed, counts, object)),
            Kind::Overtaken { seed, switch } => One::Overtaken(Overtaken::new(seed, switch)),
            Kind::Stale { seed } => One::Stale(Stale::new(seed)),
            Kind::Deviations {
                quantum,
                first,
                switches,
            } => One::Deviations(Deviations::new(quantum, first, &switches)),
            Kind::Replay { turns } => One::Replay(Replay::new(turns)),
        };
        AnyPolicy {
            one,
            pair,
            meetings: Meetings::default(),
            lingering,
            search: None,
        }
    }

    /// This policy as the base of a search.
    pub fn searching(self, search: Search) -> AnyPolicy {
        AnyPolicy {
            search: Some(Box::new(search)),
            ..self
        }
    }

    /// The search layer, which the runtime must keep informed.
    #[inline]
    pub fn search(&mut self) -> Option<&mut Search> {
        self.search.as_deref_mut()
    }

    /// Whether there is a search layer.
    #[inline]
    pub fn searches(&self) -> bool {
        self.search.is_some()
    }

    /// How many locks and unlocks in a row [`Policy::stays`] would let the running thread pass after `step`. An unlock takes two steps.
    #[inline]
    pub fn spare_locks(&self, step: u64) -> u32 {
        match &self.one {
            One::Deviations(policy) => policy.spare_after(step, 2),
            _ => self.spare()[0],
        }
    }

    /// How many atomic operations in a row [`Policy::stays`] would let the running thread pass, if nobody needs to see them.
    #[inline]
    pub fn spare_loads(&self, step: u64) -> Option<u32> {
        let base = || match &self.one {
            One::Deviations(policy) => Some(policy.spare_after(step, 1)),
            One::Newest(policy) if policy.is_eager() => None,
            One::Fifo(turns) | One::Newest(Newest { turns, .. }) => Some(turns.spare()[0]),
            _ => None,
        };
        match &self.search {
            Some(search) => search.spare_loads(base),
            None => base(),
        }
    }

    /// The running thread has passed this many of them. `is_asked` is false if the policy would not have been asked.
    #[inline]
    pub fn passed_loads(&mut self, count: u32, is_asked: bool) {
        let base_decides = self.search.as_mut().is_none_or(|search| search.passed_loads(count));
        if let One::Fifo(turns)
        | One::Newest(Newest { turns, .. })
        | One::Deviations(Deviations { fifo: turns, .. }) = &mut self.one
            && is_asked
            && base_decides
        {
            turns.passed(count);
        }
    }

    /// Whether [`spare_loads`](Self::spare_loads) holds for operations on synchronisation objects too.
    pub fn may_pass_quietly(&self) -> bool {
        matches!(self.one, One::Fifo(_)) && self.search.as_ref().is_some_and(|search| search.may_pass_quietly())
    }

    /// The running thread has passed such operations.
    pub fn passed_quietly(&mut self, passed: crate::Passed) {
        if self.search.as_mut().is_some_and(|search| search.passed_quietly(passed)) && passed.is_asked {
            self.passed(passed.points - passed.continues);
        }
    }

    /// The threads that the next question must list if they can run, where it lists only some of very many threads.
    /// `None` if it must list all.
    pub fn needs(&self) -> Option<Vec<ThreadId>> {
        match (&self.search, &self.one) {
            (Some(search), _) => search.needs(),
            (_, One::Replay(replay)) => Some(replay.next_thread().into_iter().collect()),
            (_, One::Deviations(_)) => None,
            _ => Some(Vec::new()),
        }
    }

    /// Who was held back and let go since nobody else worked, under a race-directed policy.
    pub fn let_go(&self) -> Option<ThreadId> {
        match &self.one {
            One::RaceDirected(policy) => policy.let_go(),
            _ => None,
        }
    }

    /// Whether the policy may let a timed wait run out while another thread can run. If not, entries with
    /// `timeout` need be listed only when there are no others.
    pub fn wants_timeouts(&self) -> bool {
        !matches!(self.one, One::Fifo(_) | One::Newest(_))
            || self.search.as_ref().is_some_and(|search| search.intervenes())
    }

    fn choose_of(&mut self, q: &Question<'_>) -> Answer {
        match &mut self.one {
            One::RaceDirected(policy) => policy.choose(q),
            One::Fifo(policy) => policy.choose(q),
            One::Newest(policy) => policy.choose(q),
            One::Random(policy) => policy.choose(q),
            One::CycleDirected(policy) => policy.choose(q),
            One::Pct(policy) => policy.choose(q),
            One::Pos(policy) => policy.choose(q),
            One::Surw(policy) => policy.choose(q),
            One::Overtaken(policy) => policy.choose(q),
            One::Stale(policy) => policy.choose(q),
            One::Deviations(policy) => policy.choose(q),
            One::Replay(policy) => policy.choose(q),
        }
    }

    fn choose_lingering(&mut self, q: &Question<'_>) -> Answer {
        if let Some(others) = self.lingering.as_mut().and_then(|lingering| lingering.others(q)) {
            let enabled = &others;
            return self.choose_of(&Question { enabled, ..*q });
        }
        self.choose_of(q)
    }

    /// Adds the meeting that this scheduling point makes, if any.
    fn with_meeting(&mut self, q: &Question<'_>, mut answer: Answer) -> Answer {
        // Mostly nobody stands anywhere: a look at the list is all that an arrival costs then.
        let stands = |e: &Enabled| e.thread != q.running && e.access().is_some();
        if q.cause == Cause::Point
            && q.enabled.iter().any(stands)
            && let Some(arriving) = self.pair.arrival(q)
        {
            let stood = self.pair.racing(&arriving, q.enabled).next();
            let first = answer.run == arriving.thread;
            match stood {
                Some(postponed) if self.meetings.tells() => {
                    answer.met = Some(self.meetings.meet(arriving.thread, postponed, first));
                }
                Some(_) => self.meetings.pass(),
                None => {}
            }
        }
        answer
    }
}

impl Policy for AnyPolicy {
    fn choose(&mut self, q: &Question<'_>) -> Answer {
        let answer = match self.search.take() {
            Some(mut search) => {
                let run = search.choose(q, |q| self.choose_lingering(q).run);
                self.search = Some(search);
                Answer::run(run)
            }
            None => self.choose_lingering(q),
        };
        match self.one {
            One::RaceDirected(_) => answer,
            _ => self.with_meeting(q, answer),
        }
    }

    #[inline(always)]
    fn stays(&mut self, step: u64, next: &Operation) -> bool {
        match &mut self.search {
            Some(search) => search.stays(step, next, || self.one.stays(step, next)),
            None => self.one.stays(step, next),
        }
    }

    #[inline]
    fn spare(&self) -> [u32; 2] {
        match &self.one {
            One::Fifo(policy) => policy.spare(),
            _ => [0; 2],
        }
    }

    #[inline]
    fn passed(&mut self, points: u32) {
        if let One::Fifo(policy) | One::Deviations(Deviations { fifo: policy, .. }) = &mut self.one {
            policy.passed(points);
        }
    }
}

impl One {
    #[inline(always)]
    fn stays(&mut self, step: u64, next: &Operation) -> bool {
        match self {
            One::Fifo(policy) => policy.stays(step, next),
            _ => self.any_stays(step, next),
        }
    }

    fn any_stays(&mut self, step: u64, next: &Operation) -> bool {
        match self {
            One::Fifo(policy) => policy.stays(step, next),
            One::Newest(policy) => policy.stays(step, next),
            One::Random(policy) => policy.stays(step, next),
            One::RaceDirected(policy) => policy.stays(step, next),
            One::CycleDirected(policy) => policy.stays(step, next),
            One::Pct(policy) => policy.stays(step, next),
            One::Pos(policy) => policy.stays(step, next),
            One::Surw(policy) => policy.stays(step, next),
            One::Overtaken(policy) => policy.stays(step, next),
            One::Stale(policy) => policy.stays(step, next),
            One::Deviations(policy) => policy.stays(step, next),
            One::Replay(policy) => policy.stays(step, next),
        }
    }
}
