//! A claim is a possible bug that a run has shown or a detector has predicted, together with its state, such as open or proven.

use crate::predict::candidate::Candidate;
use crate::predict::waiting_cycle::WaitingCycle;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::log::{Example, ObservedSymptom, StaleReadUse};
use deadheat_confirm::stall::has_long_stall;
use deadheat_confirm::{Case, Proof, ProvenFailure, failed_checks};
use deadheat_report::Finding;
use std::sync::Arc;

/// Identifies a claim (a possible bug) by its kind and its index in the hunt's list of claims of that kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PossibleBugId {
    Race(usize),
    Warning(usize),
    Cycle(usize),
    Sign(usize),
}

/// The state of a claim (a possible bug) in a hunt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BugProofState {
    /// No proof of the possible bug has been attempted, or some of the runs that pause threads at its statements are still to be made.
    Open,
    Proven,
    /// The possible bug is covered by the finding of the other possible bug with this id.
    CausedBy(PossibleBugId),
    Excused(DismissalReason),
    /// A run has shown the possible bug, but the attempt to prove it has failed.
    Unproven,
}

/// The reason why a possible bug (a claim) needs no proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DismissalReason {
    Suppressed,
    /// The hunt of another input or test has already reached at least the same verdict.
    OtherInput,
    /// The search of a generated test's scenarios is responsible for finding this bug.
    OtherSearch,
    /// A value passed under a lock orders the two accesses, and the search has tried to reverse every ordering between threads.
    HandOff,
    /// The possible bug was only predicted, and no run that paused threads at its statements has shown it.
    NeverMet,
    /// The runs under the default schedule end in the same way.
    InBaselineRuns,
    /// The possible bug is a misuse of synchronisation that POSIX allows.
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
pub(super) struct TrackedBug<T> {
    pub about: T,
    /// The state (proven, dismissed and so on) if it was set explicitly; `None` if it follows from the runs that try to prove the bug.
    pub decided: Option<BugProofState>,
    /// Whether this possible bug's finding gives the hunt a failing exit status, whatever else is found.
    pub fails_test: bool,
    /// The schedule hash of the proof that was already minimised, and whether that proof included a failure.
    pub explained: Option<(u64, bool)>,
}

/// A kind of possible bug that a claim can be about: a race, a static warning, a lock cycle or an observed symptom.
pub(super) trait PossibleBug {
    /// The state of the possible bug, such as open or proven, that follows from the runs that have tried to prove it.
    fn proof_state(&self) -> BugProofState;
}

impl<T: PossibleBug> TrackedBug<T> {
    pub fn new(about: T) -> TrackedBug<T> {
        TrackedBug {
            about,
            decided: None,
            fails_test: false,
            explained: None,
        }
    }

    pub fn state(&self) -> BugProofState {
        self.decided.unwrap_or_else(|| self.about.proof_state())
    }

    /// Whether no state was set explicitly for this possible bug, so that it gets runs that try to prove it, and an entry in the report.
    pub fn is_reportable(&self) -> bool {
        self.decided.is_none()
    }
}

/// Two statements that may race.
#[derive(Debug)]
pub(super) struct PossibleRace {
    pub candidate: Candidate,
    pub fingerprint: String,
    pub case: Case,
    /// Whether detection predicted the race without stale reads. Other races come with their proof, and need no runs to confirm them.
    pub is_predicted: bool,
    /// Whether the two accesses were unordered in the first detection run.
    pub is_of_first_run: bool,
    /// Whether the candidate was precise (seen unordered) at the last attempt to prove it at once; `None` before any attempt.
    pub attempted: Option<bool>,
    /// Whether the race's proof was compared with the failed check in the same run, and does not depend on that failure.
    pub precedes_check: bool,
}

impl PossibleRace {
    pub fn new(candidate: Candidate, case: Case, is_predicted: bool) -> PossibleRace {
        PossibleRace {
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
    pub fn stall_dependent_proof(&self) -> Option<&Proof> {
        let has_failed_assumption =
            |proof: &&Proof| has_long_stall(&proof.run) && failed_checks::has_message(&proof.run);
        (self.case.shown.as_ref())
            .filter(|_| !self.precedes_check && !self.is_of_first_run)
            .filter(has_failed_assumption)
    }
}

fn state_after_tries(is_proven: bool, settled: Option<Settled>) -> BugProofState {
    match settled {
        _ if is_proven => BugProofState::Proven,
        None => BugProofState::Open,
        Some(Settled::HandOff) => BugProofState::Excused(DismissalReason::HandOff),
        Some(_) => BugProofState::Excused(DismissalReason::NeverMet),
    }
}

impl PossibleBug for PossibleRace {
    fn proof_state(&self) -> BugProofState {
        state_after_tries(self.case.shown.is_some(), self.case.settled)
    }
}

/// A warning of the static analysis whose statements exist in the program under test.
#[derive(Debug)]
pub(super) struct TestableWarning {
    pub finding: Finding,
    pub case: Case,
}

impl PossibleBug for TestableWarning {
    fn proof_state(&self) -> BugProofState {
        state_after_tries(self.case.shown.is_some(), self.case.settled)
    }
}

/// A predicted lock cycle.
#[derive(Debug)]
pub(super) struct PossibleLockCycle {
    pub cycle: WaitingCycle,
    pub case: CycleCase,
}

impl PossibleBug for PossibleLockCycle {
    fn proof_state(&self) -> BugProofState {
        state_after_tries(self.case.shown.is_some(), self.case.settled)
    }
}

/// How a proven failure is classified in the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailureClass {
    /// The schedule causes the failure.
    Failure,
    /// The program fails this way under the default schedule, and no other schedule is known to avoid it.
    Crash,
    /// The failure is a timing assumption, unless a further search shows it without a long stall.
    Assumption,
}

/// A symptom of a bug that runs have shown, such as a crash or a deadlock, with the attempts to prove it.
#[derive(Debug)]
pub(super) struct SeenSymptom {
    /// The symptom, with the example runs that no attempt at a proof has used yet.
    pub sighting: ObservedSymptom,
    /// The example run that the last attempt at a proof used.
    pub tried: Option<Arc<Example>>,
    /// The number of attempts at a proof.
    pub tries: u32,
    pub failure: Option<ProvenFailure>,
    pub reported: FailureClass,
    /// Whether another possible bug has the same symptom, but this one's failure has [a cause of its own](super::same_end).
    pub has_own_cause: bool,
    /// The proof, if the symptom is a misuse of synchronisation.
    pub misuse: Option<Proof>,
}

impl SeenSymptom {
    pub fn new(sighting: ObservedSymptom) -> SeenSymptom {
        SeenSymptom {
            sighting,
            tried: None,
            tries: 0,
            failure: None,
            reported: FailureClass::Failure,
            has_own_cause: false,
            misuse: None,
        }
    }

    /// Takes the untried example runs for an attempt at a proof, and counts the attempt.
    pub fn take_example_runs(&mut self) -> Vec<Arc<Example>> {
        let examples = std::mem::take(&mut self.sighting.examples);
        self.tried = examples.first().cloned().or(self.tried.take());
        self.tries += 1;
        examples
    }

    /// An example run that shows the symptom.
    pub fn example_run(&self) -> Option<&Example> {
        self.tried
            .as_deref()
            .or(self.sighting.examples.first().map(|first| &**first))
    }

    /// The kind of stale reads that the failure needs; `None` until the failure is proven.
    pub fn stale_read_kind(&self) -> Option<StaleReadUse> {
        let proof = &self.failure.as_ref()?.proof;
        Some(StaleReadUse::of_run(&proof.plan, &proof.run))
    }
}

impl PossibleBug for SeenSymptom {
    fn proof_state(&self) -> BugProofState {
        BugProofState::Open
    }
}
