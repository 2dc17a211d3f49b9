//! The ledger holds every possible bug (claim) of a hunt with its state, and is the only record of results. It starts no runs.
//!
//! A search may end early, and a further failure may go without a proof, only because of a claim that [fails the test](TrackedBug::fails_test).
//! One that is dismissed, suppressed or perhaps in the user's baseline never does, so it hides no other bug.

#[cfg(test)]
mod simulated;

use super::claim::{
    BugProofState, DismissalReason, FailureClass, PossibleBug, PossibleBugId, PossibleLockCycle, PossibleRace,
    SeenSymptom, TestableWarning, TrackedBug,
};
use crate::findings::bad_end;
use deadheat_confirm::deadlock::is_at;
use deadheat_confirm::limits::{MAX_EXAMINED_ITEMS_PER_KIND, MAX_LISTED_FAILING_RUNS};
use deadheat_confirm::log::{Example, PassingRuns, RunLogEntries, StaleReadUse};
use deadheat_confirm::sign::Sign;
use deadheat_confirm::{BadEnd, Outcome, Proof, ProvenFailure};
use deadheat_model::Verdict;
use deadheat_planner::FindingsView;
use deadheat_report::{Finding, Notice, Remaining, Suppressions};
use deadheat_wire::plan::{Mode, Policy};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The maximum number of distinct symptoms that a hunt tracks. A program whose exit status or message varies freely can show any number.
const MAX_SYMPTOMS: usize = 256;
/// The maximum number of failures that are proven and reported once they fail the test. Most of them have the same cause.
const MAX_PROVEN_FAILURES: usize = 2 * MAX_LISTED_FAILING_RUNS;

/// The user's settings that decide which findings make a hunt fail.
#[derive(Clone, Copy)]
pub(super) struct FailCriteria<'a> {
    pub suppressions: &'a Suppressions,
    /// Whether the user gave a baseline file of accepted findings. It accepts groups of entries, which are known only at the end.
    pub has_baseline: bool,
    pub fails_on: Verdict,
}

/// All possible bugs (claims) of a hunt with their states: races, static warnings, lock cycles and observed symptoms.
pub(super) struct PossibleBugLedger<'a> {
    pub races: Vec<TrackedBug<PossibleRace>>,
    pub warnings: Vec<TrackedBug<TestableWarning>>,
    pub cycles: Vec<TrackedBug<PossibleLockCycle>>,
    pub signs: Vec<TrackedBug<SeenSymptom>>,
    /// A record of which kinds of runs have passed.
    pub passed: PassingRuns,
    /// A reproduced run that passes, if every run under the default schedule fails.
    pub passing_proof: Option<Proof>,
    /// The number of runs without detection that a limit stopped.
    pub stopped_runs: u32,
    /// The numbers of misuses and of other symptoms that were dropped because [`MAX_SYMPTOMS`] was reached.
    pub dropped: (u64, u32),
    /// Whether an earlier hunt of this program and input has attributed a failure to a race.
    pub has_stored_failure: bool,
    acceptance: FailCriteria<'a>,
    /// The indices in `races` of the predicted races, by fingerprint.
    predicted: HashMap<String, usize>,
    /// For each suppression rule, the fingerprints of the findings that it has suppressed.
    suppressed: BTreeMap<String, BTreeSet<String>>,
    has_suppressed_race: bool,
    /// Whether a proven bug seemed to fail the test, although the final report has no finding that does.
    has_lost_finding: bool,
    runs: u64,
}

/// The part of a possible bug of any kind that the hunt's verdict depends on: its state, and whether it fails the test.
struct BugStateAndVerdict {
    state: BugProofState,
    fails_test: bool,
}

fn statuses_of<T: PossibleBug>(claims: &[TrackedBug<T>]) -> impl Iterator<Item = BugStateAndVerdict> {
    claims.iter().map(|claim| BugStateAndVerdict {
        state: claim.state(),
        fails_test: claim.fails_test,
    })
}

impl<'a> PossibleBugLedger<'a> {
    pub fn new(acceptance: FailCriteria<'a>) -> PossibleBugLedger<'a> {
        PossibleBugLedger {
            races: Vec::new(),
            warnings: Vec::new(),
            cycles: Vec::new(),
            signs: Vec::new(),
            passed: PassingRuns::default(),
            passing_proof: None,
            stopped_runs: 0,
            dropped: (0, 0),
            has_stored_failure: false,
            acceptance,
            predicted: HashMap::new(),
            suppressed: BTreeMap::new(),
            has_suppressed_race: false,
            has_lost_finding: false,
            runs: 0,
        }
    }

    /// Adds the symptoms in a run log as possible bugs. Returns the number of failures that searches have shown for the first time.
    pub fn add_symptoms(&mut self, entries: RunLogEntries) -> usize {
        let mut news = 0;
        for mut sighting in entries.sightings {
            sighting.first_run += self.runs;
            let is_new_failure = sighting.is_sought && matches!(sighting.sign, Sign::Failure(..));
            match self.symptom_index(&sighting.sign) {
                Some(index) => {
                    let known = &mut self.signs[index].about.sighting;
                    news += usize::from(is_new_failure && !known.is_sought && index < MAX_EXAMINED_ITEMS_PER_KIND);
                    known.merge(sighting);
                }
                None if self.signs.len() < MAX_SYMPTOMS => {
                    news += usize::from(is_new_failure && self.signs.len() < MAX_EXAMINED_ITEMS_PER_KIND);
                    let decided = sighting
                        .sign
                        .is_permitted_misuse()
                        .then_some(BugProofState::Excused(DismissalReason::Hazard));
                    let claim = TrackedBug::new(SeenSymptom::new(sighting));
                    self.signs.push(TrackedBug { decided, ..claim });
                }
                None if matches!(sighting.sign, Sign::Misuse(..)) => self.dropped.0 += 1,
                None => self.dropped.1 += 1,
            }
        }
        self.runs += entries.runs;
        self.passed.merge(entries.passed);
        news
    }

    /// The index of this symptom in `signs`, the list of the symptoms that runs have shown.
    pub fn symptom_index(&self, sign: &Sign) -> Option<usize> {
        self.signs
            .iter()
            .position(|claim| claim.about.sighting.sign.is_same_symptom(sign))
    }

    /// The index in `races` of the predicted race with this fingerprint.
    pub fn predicted_race_index(&self, fingerprint: &str) -> Option<usize> {
        self.predicted.get(fingerprint).copied()
    }

    /// Adds a possible race to the hunt's list `races`, and returns its index there.
    pub fn add_race(&mut self, race: PossibleRace) -> usize {
        let index = self.races.len();
        self.predicted
            .extend(race.is_predicted.then(|| (race.fingerprint.clone(), index)));
        self.races.push(TrackedBug::new(race));
        index
    }

    /// The rule that suppresses this finding, if any. The finding is then counted under that rule.
    pub fn apply_suppressions(&mut self, finding: &Finding) -> Option<String> {
        let rule = self.acceptance.suppressions.suppresses(finding)?;
        self.count_suppressed(&rule, finding);
        Some(rule)
    }

    pub fn count_suppressed(&mut self, rule: &str, finding: &Finding) {
        let entries = self.suppressed.entry(rule.into()).or_default();
        entries.insert(finding.fingerprint.clone());
    }

    /// Marks a race as suppressed. It may turn out to cause any failure, so no failure is then sure to fail the test.
    pub fn suppress_race(&mut self, index: usize) {
        self.races[index].decided = Some(BugProofState::Excused(DismissalReason::Suppressed));
        self.has_suppressed_race = true;
        let failures = self.signs.iter_mut().filter(|claim| claim.about.failure.is_some());
        failures.for_each(|claim| claim.fails_test = false);
    }

    /// Whether a suppressed race may turn out to cause this finding.
    pub fn may_follow_suppressed_race(&self, finding: &Finding) -> bool {
        self.has_suppressed_race && bad_end::is_mere_end(finding)
    }

    /// The number of suppressed findings, and a notice for each suppression rule that matched.
    pub fn suppression_summary(&self) -> (u32, Vec<Notice>) {
        let notice = |(rule, entries): (&String, &BTreeSet<String>)| Notice::Suppressed {
            rule: rule.clone(),
            findings: entries.len(),
        };
        let count = self.suppressed.values().map(|entries| entries.len() as u32).sum();
        (count, self.suppressed.iter().map(notice).collect())
    }

    /// Records whether the finding of the proven bug `id` fails the test. Returns whether it is final and no suppression can apply to it.
    pub fn decide_if_fails_test(&mut self, id: PossibleBugId, finding: &Finding) -> bool {
        let suppressions = self.acceptance.suppressions;
        // A rule may name the kind of a failure or a statement of its trace, and only the minimisation gives it those.
        let is_final = match id {
            PossibleBugId::Sign(index) if !suppressions.is_empty() => {
                let claim = &self.signs[index];
                let is_explained = |proof: &Proof| claim.explained.is_some() || proof.varies || proof.story.is_some();
                (claim.about.failure.as_ref()).is_none_or(|failure| is_explained(&failure.proof))
            }
            PossibleBugId::Race(index) => self.races[index].about.stall_dependent_proof().is_none(),
            _ => true,
        };
        let stands =
            is_final && !self.may_follow_suppressed_race(finding) && suppressions.suppresses(finding).is_none();
        let fails_test = stands && self.would_fail_test(finding);
        match id {
            PossibleBugId::Race(index) => self.races[index].fails_test = fails_test,
            PossibleBugId::Warning(index) => self.warnings[index].fails_test = fails_test,
            PossibleBugId::Cycle(index) => self.cycles[index].fails_test = fails_test,
            PossibleBugId::Sign(index) => self.signs[index].fails_test = fails_test,
        }
        stands
    }

    /// Whether a finding that is not suppressed is sure to fail the test.
    pub fn would_fail_test(&self, finding: &Finding) -> bool {
        !self.acceptance.has_baseline && finding.verdict >= self.acceptance.fails_on.max(Verdict::Real)
    }

    fn bug_statuses(&self) -> impl Iterator<Item = BugStateAndVerdict> {
        let predictions = statuses_of(&self.races).chain(statuses_of(&self.warnings));
        predictions
            .chain(statuses_of(&self.cycles))
            .chain(statuses_of(&self.signs))
    }

    /// Whether some finding fails the test.
    pub fn fails_test(&self) -> bool {
        self.bug_statuses().any(|claim| claim.fails_test)
    }

    /// Whether any of the hunt's possible bugs is proven.
    pub fn has_proof(&self) -> bool {
        self.bug_statuses().any(|claim| claim.state == BugProofState::Proven)
    }

    /// The number of observed symptoms (signs) that are proven.
    pub fn proven_symptom_count(&self) -> usize {
        self.signs
            .iter()
            .filter(|claim| claim.state() == BugProofState::Proven)
            .count()
    }

    fn has_harmful_race(&self) -> bool {
        let races = self.races.iter().map(|claim| (claim.fails_test, &claim.about.case));
        let warnings = self.warnings.iter().map(|claim| (claim.fails_test, &claim.about.case));
        self.has_stored_failure || races.chain(warnings).any(|(fails, case)| fails && case.harm.is_some())
    }

    /// The proven failures that depend on the schedule and fail the test.
    fn failing_symptoms(&self) -> impl Iterator<Item = &SeenSymptom> {
        let failing = self
            .signs
            .iter()
            .filter(|claim| claim.fails_test && claim.state() == BugProofState::Proven);
        let is_failure = |seen: &&SeenSymptom| seen.failure.is_some() && seen.reported == FailureClass::Failure;
        failing.map(|claim| &claim.about).filter(is_failure)
    }

    /// Whether the test is failed by a finding in which the program itself fails (a crash or deadlock, say), and not just by a race.
    pub fn fails_test_by_failure(&self) -> bool {
        let has_failure = |claim: &TrackedBug<SeenSymptom>| claim.fails_test && claim.about.failure.is_some();
        self.has_harmful_race()
            || self.cycles.iter().any(|claim| claim.fails_test)
            || self.signs.iter().any(has_failure)
    }

    /// Whether a failure is proven, whether or not it fails the test.
    pub fn has_proven_failure(&self) -> bool {
        let is_bug = |claim: &TrackedBug<SeenSymptom>| {
            claim.about.failure.is_some() && claim.about.reported == FailureClass::Failure
        };
        self.races.iter().any(|claim| claim.about.case.harm.is_some())
            || self.cycles.iter().any(|claim| claim.state() == BugProofState::Proven)
            || self
                .signs
                .iter()
                .any(|claim| claim.state() == BugProofState::Proven && is_bug(claim))
    }

    /// Whether every bug that runs have shown is suppressed, or may be in the user's baseline file of accepted findings.
    pub fn are_all_bugs_accepted(&self) -> bool {
        let is_doubtful = |claim: &TrackedBug<SeenSymptom>| {
            let is_open = claim.about.sighting.is_sought && claim.state() == BugProofState::Open;
            is_open || claim.state() == BugProofState::Unproven || claim.about.reported == FailureClass::Assumption
        };
        self.may_accept_all_bugs() && !self.signs.iter().any(is_doubtful)
    }

    /// Whether the user has given suppressions or a baseline file of accepted findings, and no finding is sure to fail the test.
    pub fn may_accept_all_bugs(&self) -> bool {
        (self.acceptance.has_baseline || !self.acceptance.suppressions.is_empty()) && !self.fails_test()
    }

    /// Fills in the fields of the planner's view that may end a search early: which kinds of finding fail the test.
    pub fn fill_planner_summary(&self, view: &mut FindingsView) {
        let staleness = || self.failing_symptoms().filter_map(SeenSymptom::stale_read_kind);
        view.fails_test = self.fails_test();
        view.has_failing_race = self.races.iter().any(|claim| claim.fails_test);
        view.has_harmful_race = self.has_harmful_race();
        view.has_failure = staleness().any(|staleness| staleness == StaleReadUse::None);
        let stale = staleness().filter(|staleness| *staleness != StaleReadUse::None).min();
        view.stale_failure_on_x86 = stale.map(|staleness| staleness == StaleReadUse::OnX86);
    }

    /// The index of the next symptom to prove. Until the hunt `is_ending`, only symptoms from searches qualify: the others are mostly
    /// consequences of the finding whose proof showed them. Stalls are handled in a separate step.
    pub fn next_to_prove(&self, is_ending: bool) -> Option<usize> {
        let has_misuse = self.signs.iter().any(|claim| claim.about.misuse.is_some());
        self.signs.iter().position(|claim| {
            let SeenSymptom { sighting, tries, .. } = &claim.about;
            let Some(Example { plan, run }) = sighting.examples.first().map(|first| &**first) else {
                return false;
            };
            let max_tries = match sighting.sign {
                Sign::DoubleFree | Sign::FreedAccesses(_) => MAX_EXAMINED_ITEMS_PER_KIND,
                _ => MAX_PROVEN_FAILURES,
            };
            let is_wanted = match (&sighting.sign, claim.state()) {
                (Sign::Stall(..), _) => false,
                // A later run without detection would give a further misuse a better report.
                (Sign::Misuse(..), BugProofState::Open | BugProofState::Unproven) => {
                    is_ending || *tries == 0 && (!has_misuse || matches!(plan.mode, Mode::Confirm(_)))
                }
                (
                    _,
                    BugProofState::Open | BugProofState::Unproven | BugProofState::Excused(DismissalReason::Refuted),
                ) => sighting.is_sought || is_ending,
                (_, BugProofState::Proven) => {
                    let has_fewer_stale_reads = |own| StaleReadUse::of_run(plan, run) < own;
                    sighting.is_sought && claim.about.stale_read_kind().is_some_and(has_fewer_stale_reads)
                }
                _ => false,
            };
            is_wanted && (*tries as usize) < max_tries
        })
    }

    /// The proven bug, if any, whose finding covers the failure in `example`, a run of the symptom at `index` with these stale reads.
    pub fn bug_explaining_failure(
        &self,
        index: usize,
        example: &Example,
        staleness: StaleReadUse,
    ) -> Option<PossibleBugId> {
        let (Example { plan, run }, seen) = (example, &self.signs[index].about);
        let end = BadEnd::of(run);
        let is_attributed = |claim: &TrackedBug<PossibleRace>| {
            let case = &claim.about.case;
            let proof = case.shown.as_ref().filter(|_| case.harm.is_some());
            // A failure that a suppressed race shares may still be another bug. The report decides that.
            let stands = claim.fails_test || self.acceptance.suppressions.is_empty();
            stands && proof.is_some_and(|proof| BadEnd::of(&proof.run).same_cause(&end))
        };
        let is_cycle = |claim: &TrackedBug<PossibleLockCycle>| {
            let case = &claim.about.case;
            case.shown.is_some() && (run.records.deadlock.iter()).any(|deadlock| is_at(&case.places, deadlock))
        };
        // The tries of one cycle may end in another deadlock that nothing has predicted.
        let is_deadlock =
            |seen: &&SeenSymptom| (seen.failure.iter()).any(|failure| failure.outcome == Outcome::Deadlock);
        let wants_variant = Outcome::of(run) == Outcome::Deadlock
            && matches!(plan.policy, Policy::CycleDirected { .. })
            && seen.sighting.is_sought
            && self.failing_symptoms().filter(is_deadlock).count() < MAX_LISTED_FAILING_RUNS;
        let covers = |(other, claim): (usize, &TrackedBug<SeenSymptom>)| {
            let Some(failure) = &claim.about.failure else {
                return false;
            };
            let is_bug = claim.state() == BugProofState::Proven && claim.about.reported != FailureClass::Assumption;
            let is_same_variant = || Sign::is_same_failure(&failure.proof.run, run);
            (other != index
                && is_bug
                && claim.about.stale_read_kind() <= Some(staleness)
                && failure.end().same_cause(&end))
                && (claim.fails_test && !wants_variant || is_same_variant())
        };
        let race = self.races.iter().position(is_attributed).map(PossibleBugId::Race);
        race.or_else(|| self.cycles.iter().position(is_cycle).map(PossibleBugId::Cycle))
            .or_else(|| self.signs.iter().enumerate().position(covers).map(PossibleBugId::Sign))
    }

    /// The state for a failure that needs no proof of its own or exceeds the limit on proofs. `None` if it should be proven.
    pub fn state_if_proof_skipped(&self, index: usize, example: &Example) -> Option<BugProofState> {
        let (claim, staleness) = (&self.signs[index], StaleReadUse::of_run(&example.plan, &example.run));
        let is_further = match claim.about.sighting.is_sought && staleness == StaleReadUse::None {
            true => self.failing_symptoms().count() >= MAX_PROVEN_FAILURES,
            false => self.fails_test_by_failure() && !claim.fails_test,
        };
        let proven = self.signs.iter().filter(|claim| claim.about.failure.is_some());
        match self.bug_explaining_failure(index, example, staleness) {
            Some(cause) => Some(BugProofState::CausedBy(cause)),
            None if is_further => Some(BugProofState::Excused(DismissalReason::TestFailsAlready)),
            None => (proven.count() >= MAX_EXAMINED_ITEMS_PER_KIND).then_some(BugProofState::Unproven),
        }
    }

    /// Records the proven failure of the symptom at `index`. Returns false if another proven bug already covers that failure.
    pub fn set_proven_failure(&mut self, index: usize, failure: ProvenFailure) -> bool {
        let example = Example {
            plan: failure.proof.plan.clone(),
            run: failure.proof.run.clone(),
        };
        let staleness = StaleReadUse::of_run(&example.plan, &example.run);
        if let Some(cause) = self.bug_explaining_failure(index, &example, staleness) {
            self.signs[index].decided = Some(BugProofState::CausedBy(cause));
            return false;
        }
        // A failure is better explained with fewer stale reads.
        for claim in &mut self.signs {
            let has_same_cause = |known: &ProvenFailure| known.end().same_cause(&failure.end());
            if claim.about.stale_read_kind() > Some(staleness)
                && claim.about.failure.as_ref().is_some_and(has_same_cause)
            {
                (claim.decided, claim.fails_test) = (Some(BugProofState::CausedBy(PossibleBugId::Sign(index))), false);
            }
        }
        let claim = &mut self.signs[index];
        (claim.about.failure, claim.decided, claim.explained) = (Some(failure), Some(BugProofState::Proven), None);
        true
    }

    /// Reconciles the possible bugs' states with the report's findings, which have the final suppressions and include those of earlier
    /// hunts. Returns the count of unproven races from earlier hunts, if there are any, as remaining work.
    pub fn reconcile_with_report(&mut self, findings: &[Finding]) -> Option<Remaining> {
        let unproven = findings.iter().filter(|finding| finding.unproven.is_some());
        let mut unproven = BTreeSet::from_iter(unproven.map(|finding| finding.fingerprint.as_str()));
        for claim in self.races.iter_mut().filter(|claim| claim.is_reportable()) {
            if unproven.remove(&*claim.about.fingerprint) {
                claim.decided = Some(BugProofState::Unproven);
            }
        }
        self.has_lost_finding = self.fails_test() && !findings.iter().any(|finding| self.would_fail_test(finding));
        let is_further = |claim: &&mut TrackedBug<SeenSymptom>| {
            claim.state() == BugProofState::Excused(DismissalReason::TestFailsAlready)
        };
        for claim in self
            .signs
            .iter_mut()
            .filter(is_further)
            .filter(|_| self.has_lost_finding)
        {
            claim.decided = Some(BugProofState::Unproven);
        }
        let count = unproven.len() as u32;
        (count > 0).then_some(Remaining::UnprovenRaces { count })
    }

    /// Whether searches may have ended because of a finding that was suppressed after all.
    pub fn has_late_suppressed_finding(&self) -> bool {
        self.has_lost_finding
    }

    /// Whether a proven bug or a suppressed race may be the cause of a failure that cannot be repeated, such as that of a native run.
    pub fn may_explain_native_failure(&self) -> bool {
        self.has_proof() || self.has_stored_failure || self.has_suppressed_race
    }

    /// The failures that runs have shown, and that are neither proven nor exempt from proof.
    pub fn unproven_failures(&self) -> impl Iterator<Item = &SeenSymptom> {
        let is_unproven = |claim: &&TrackedBug<SeenSymptom>| match (&claim.about.sighting.sign, claim.state()) {
            (_, BugProofState::Unproven) => true,
            // The report counts the runs that were stopped, and a stall is a candidate.
            (Sign::Overdue | Sign::Stall(..) | Sign::DoubleFree, _) => false,
            (_, state) => state == BugProofState::Open,
        };
        self.signs.iter().filter(is_unproven).map(|claim| &claim.about)
    }

    /// The untried candidates and the unproven failures and races. A hunt is complete if there are none and its searches are done.
    pub fn remaining_work(&self) -> Vec<Remaining> {
        let stalls = self
            .signs
            .iter()
            .filter(|claim| matches!(claim.about.sighting.sign, Sign::Stall(..)));
        let predictions = statuses_of(&self.races).chain(statuses_of(&self.warnings));
        let states = predictions.chain(statuses_of(&self.cycles)).map(|claim| claim.state);
        let untried = states
            .chain(stalls.map(TrackedBug::state))
            .filter(|state| *state == BugProofState::Open);
        let untried = untried.count() as u32;
        let races = self
            .races
            .iter()
            .filter(|claim| claim.state() == BugProofState::Unproven)
            .count() as u32;
        let dropped = if self.fails_test_by_failure() {
            0
        } else {
            self.dropped.1
        };
        let failures = self.unproven_failures().count() as u32 + dropped;
        let reasons = [
            (untried, Remaining::UntriedCandidates { count: untried }),
            (failures, Remaining::UnprovenFailures { count: failures }),
            (races, Remaining::UnprovenRaces { count: races }),
        ];
        Vec::from_iter(
            reasons
                .into_iter()
                .filter_map(|(count, reason)| (count > 0).then_some(reason)),
        )
    }
}
