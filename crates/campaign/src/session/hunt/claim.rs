//! A claim is something that a run has shown or a detector has predicted, together with what has become of it.

use crate::predict::candidate::Candidate;
use crate::predict::waiting_cycle::WaitingCycle;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::log::{Example, Sighting, Staleness};
use deadheat_confirm::stall::has_long_stall;
use deadheat_confirm::{Case, Proof, ProvenFailure, failed_checks};
use deadheat_report::Finding;
use std::sync::Arc;

/// The position of a claim in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClaimId {
    Race(usize),
    Warning(usize),
    Cycle(usize),
    Sign(usize),
}

/// What has become of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The claim has not had its proof or all its directed runs.
    Open,
    Proven,
    /// The finding of another claim covers it.
    CausedBy(ClaimId),
    Excused(Excuse),
    /// A run has shown it, and its proof has failed.
    Unproven,
}

/// Why a claim needs no proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Excuse {
    Suppressed,
    /// The hunt of another input or test has shown as much.
    OtherInput,
    /// The search of a generated test's scenarios looks for it.
    OtherSearch,
    /// A hand-off orders the accesses, and the search has tested every edge.
    HandOff,
    /// The claim is only a prediction, and none of its directed runs has shown it.
    NeverMet,
    /// The baseline runs end in the same way.
    InBaselineRuns,
    /// The claim is about a misuse that POSIX allows.
    Hazard,
    /// Another proven failure already fails the test.
    TestFailsAlready,
    /// An exact run has not shown what a detection run suspected, or a run that seemed endless has ended.
    Refuted,
    /// A check failed after a long stall, and that run did not repeat.
    LongStall,
}

/// A claim about a `T`.
#[derive(Debug)]
pub(super) struct Claim<T> {
    pub about: T,
    /// The state of the claim, unless that follows from its directed runs.
    pub decided: Option<State>,
    /// Whether the claim's finding gives the hunt a failing exit status, whatever else is found.
    pub fails_test: bool,
    /// The schedule hash of the proof that has had its minimisation, and whether that had a failure.
    pub explained: Option<(u64, bool)>,
}

/// What a claim can be about.
pub(super) trait Topic {
    /// The state that its runs give it.
    fn state(&self) -> State;
}

impl<T: Topic> Claim<T> {
    pub fn new(about: T) -> Claim<T> {
        Claim {
            about,
            decided: None,
            fails_test: false,
            explained: None,
        }
    }

    pub fn state(&self) -> State {
        self.decided.unwrap_or_else(|| self.about.state())
    }

    /// Whether it gets directed runs and an entry in the report.
    pub fn is_listed(&self) -> bool {
        self.decided.is_none()
    }
}

/// Two statements that may race.
#[derive(Debug)]
pub(super) struct Race {
    pub candidate: Candidate,
    pub fingerprint: String,
    pub case: Case,
    /// Detection has predicted it without stale reads. Other races come with their proof, and get no directed runs.
    pub is_predicted: bool,
    /// The first run has left it unordered.
    pub is_of_first_run: bool,
    /// Whether its candidate was precise at its last attempt at an immediate proof.
    pub attempted: Option<bool>,
    /// Its proof has been compared with the failed check in the same run, and needs none.
    pub precedes_check: bool,
}

impl Race {
    pub fn new(candidate: Candidate, case: Case, is_predicted: bool) -> Race {
        Race {
            fingerprint: candidate.fingerprint(),
            candidate,
            case,
            is_predicted,
            is_of_first_run: false,
            attempted: None,
            precedes_check: false,
        }
    }

    /// Its proof, if it may only follow from a check that failed after a long stall in that run.
    pub fn doubtful_proof(&self) -> Option<&Proof> {
        let has_failed_assumption =
            |proof: &&Proof| has_long_stall(&proof.run) && failed_checks::has_message(&proof.run);
        (self.case.shown.as_ref())
            .filter(|_| !self.precedes_check && !self.is_of_first_run)
            .filter(has_failed_assumption)
    }
}

fn state_after_tries(is_proven: bool, settled: Option<Settled>) -> State {
    match settled {
        _ if is_proven => State::Proven,
        None => State::Open,
        Some(Settled::HandOff) => State::Excused(Excuse::HandOff),
        Some(_) => State::Excused(Excuse::NeverMet),
    }
}

impl Topic for Race {
    fn state(&self) -> State {
        state_after_tries(self.case.shown.is_some(), self.case.settled)
    }
}

/// A warning of the static stage, whose statements the program has.
#[derive(Debug)]
pub(super) struct Warning {
    pub finding: Finding,
    pub case: Case,
}

impl Topic for Warning {
    fn state(&self) -> State {
        state_after_tries(self.case.shown.is_some(), self.case.settled)
    }
}

/// A predicted lock cycle.
#[derive(Debug)]
pub(super) struct Cycle {
    pub cycle: WaitingCycle,
    pub case: CycleCase,
}

impl Topic for Cycle {
    fn state(&self) -> State {
        state_after_tries(self.case.shown.is_some(), self.case.settled)
    }
}

/// How the failure of a sign is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reported {
    /// The schedule causes the failure.
    Failure,
    /// The program has it under the default schedule, and no other schedule is known to avoid it.
    Crash,
    /// The failure is a timing assumption, unless a further search shows it without a long stall.
    Assumption,
}

/// A sign of a run. Its claim is open until it is decided.
#[derive(Debug)]
pub(super) struct Seen {
    /// Its examples are those that no proof has tried.
    pub sighting: Sighting,
    /// The last example that one has.
    pub tried: Option<Arc<Example>>,
    /// The attempts at a proof.
    pub tries: u32,
    pub failure: Option<ProvenFailure>,
    pub reported: Reported,
    /// Another claim has the same sign, and this one's failure has [a cause of its own](super::same_end).
    pub has_own_gap: bool,
    /// The proof, if it is a misuse.
    pub misuse: Option<Proof>,
}

impl Seen {
    pub fn new(sighting: Sighting) -> Seen {
        Seen {
            sighting,
            tried: None,
            tries: 0,
            failure: None,
            reported: Reported::Failure,
            has_own_gap: false,
            misuse: None,
        }
    }

    /// Takes the examples for an attempt at a proof.
    pub fn take_examples(&mut self) -> Vec<Arc<Example>> {
        let examples = std::mem::take(&mut self.sighting.examples);
        self.tried = examples.first().cloned().or(self.tried.take());
        self.tries += 1;
        examples
    }

    /// A run that shows it.
    pub fn example(&self) -> Option<&Example> {
        self.tried
            .as_deref()
            .or(self.sighting.examples.first().map(|first| &**first))
    }

    /// The stale reads that its failure needs, once that is proven.
    pub fn staleness(&self) -> Option<Staleness> {
        let proof = &self.failure.as_ref()?.proof;
        Some(Staleness::of(&proof.plan, &proof.run))
    }
}

impl Topic for Seen {
    fn state(&self) -> State {
        State::Open
    }
}
