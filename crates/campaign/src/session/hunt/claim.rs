//! A claim is a possible bug that a run has shown or a detector has predicted, together with its state, such as open or proven.

use crate::predict::candidate::Candidate;
use crate::predict::waiting_cycle::WaitingCycle;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::log::{Example, Sighting, Staleness};
use deadheat_confirm::stall::has_long_stall;
use deadheat_confirm::{Case, Proof, ProvenFailure, failed_checks};
use deadheat_report::Finding;
use std::sync::Arc;

/// The kind and index of a claim (a possible bug) in the hunt's ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClaimId {
    Race(usize),
    Warning(usize),
    Cycle(usize),
    Sign(usize),
}

/// The state of a claim (a possible bug) in a hunt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The proof of the claim has not been attempted, or some of its directed runs are still to be made.
    Open,
    Proven,
    /// The finding of this other claim covers the claim.
    CausedBy(ClaimId),
    Excused(Excuse),
    /// A run has shown the possible bug, but the attempt to prove it has failed.
    Unproven,
}

/// The reason why a possible bug (a claim) needs no proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Excuse {
    Suppressed,
    /// The hunt of another input or test has already reached at least the same verdict.
    OtherInput,
    /// The search of a generated test's scenarios is responsible for finding this bug.
    OtherSearch,
    /// A hand-off between threads orders the accesses, and the search has tested every synchronisation edge.
    HandOff,
    /// The claim is only a prediction, and none of its directed runs has shown it.
    NeverMet,
    /// The runs under the default schedule end in the same way.
    InBaselineRuns,
    /// The claim is about a misuse that POSIX allows.
    Hazard,
    /// Another proven failure already fails the test.
    TestFailsAlready,
    /// An exact run has not shown what a detection run suspected, or a run that seemed endless has ended.
    Refuted,
    /// A check failed after a thread was paused for a long time, and that run could not be reproduced.
    LongStall,
}

/// A possible bug of kind `T` (a race, static warning, lock cycle or observed symptom), together with its state.
#[derive(Debug)]
pub(super) struct Claim<T> {
    pub about: T,
    /// The state of the claim, unless that follows from its directed runs.
    pub decided: Option<State>,
    /// Whether the claim's finding gives the hunt a failing exit status, whatever else is found.
    pub fails_test: bool,
    /// The schedule hash of the proof that was already minimised, and whether that proof included a failure.
    pub explained: Option<(u64, bool)>,
}

/// A kind of possible bug that a claim can be about: a race, a static warning, a lock cycle or an observed symptom.
pub(super) trait Topic {
    /// The state of the claim that follows from its directed runs.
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

    /// Whether the claim gets directed runs and an entry in the report.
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
    /// Whether detection predicted the race without stale reads. Other races come with their proof, and get no directed runs.
    pub is_predicted: bool,
    /// Whether the two accesses were unordered in the first detection run.
    pub is_of_first_run: bool,
    /// Whether the candidate was precise (seen unordered) at the last attempt to prove it at once; `None` before any attempt.
    pub attempted: Option<bool>,
    /// Whether the race's proof was compared with the failed check in the same run, and does not depend on that failure.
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

    /// The race's proof, if the race may be a mere consequence of a check that failed after a long stall in that run.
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

/// A warning of the static analysis whose statements exist in the program under test.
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

/// How a proven failure is classified in the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reported {
    /// The schedule causes the failure.
    Failure,
    /// The program fails this way under the default schedule, and no other schedule is known to avoid it.
    Crash,
    /// The failure is a timing assumption, unless a further search shows it without a long stall.
    Assumption,
}

/// A symptom (sign) that runs have shown, with the attempts to prove it. Its claim is open until it is decided.
#[derive(Debug)]
pub(super) struct Seen {
    /// The symptom, with the example runs that no attempt at a proof has used yet.
    pub sighting: Sighting,
    /// The example run that the last attempt at a proof used.
    pub tried: Option<Arc<Example>>,
    /// The number of attempts at a proof.
    pub tries: u32,
    pub failure: Option<ProvenFailure>,
    pub reported: Reported,
    /// Whether another claim has the same symptom, but this claim's failure has [a cause of its own](super::same_end).
    pub has_own_gap: bool,
    /// The proof, if the symptom is a misuse of synchronisation.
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

    /// Takes the untried example runs for an attempt at a proof, and counts the attempt.
    pub fn take_examples(&mut self) -> Vec<Arc<Example>> {
        let examples = std::mem::take(&mut self.sighting.examples);
        self.tried = examples.first().cloned().or(self.tried.take());
        self.tries += 1;
        examples
    }

    /// An example run that shows the symptom.
    pub fn example(&self) -> Option<&Example> {
        self.tried
            .as_deref()
            .or(self.sighting.examples.first().map(|first| &**first))
    }

    /// The kind of stale reads that the failure needs; `None` until the failure is proven.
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
