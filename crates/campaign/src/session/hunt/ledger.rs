//! The ledger holds every possible bug (claim) of a hunt with its state, and is the only record of results. It starts no runs.
//!
//! A search may end early, and a further failure may go without a proof, only because of a claim that [fails the
//! test](Claim::fails_test). A claim that is excused, suppressed or perhaps in the baseline never does, so it hides no other bug.

#[cfg(test)]
mod simulated;

use super::claim::{Claim, ClaimId, Cycle, Excuse, Race, Reported, Seen, State, Topic, Warning};
use crate::findings::bad_end;
use deadheat_confirm::deadlock::is_at;
use deadheat_confirm::limits::{BAD_RUNS, MAX_EXAMINED};
use deadheat_confirm::log::{Entries, Example, Passed, Staleness};
use deadheat_confirm::sign::Sign;
use deadheat_confirm::{BadEnd, Outcome, Proof, ProvenFailure};
use deadheat_model::Verdict;
use deadheat_planner::View;
use deadheat_report::{Finding, Notice, Remaining, Suppressions};
use deadheat_wire::plan::{Mode, Policy};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The maximum number of symptoms that get a claim. A program whose exit status or message varies freely can show any number.
const MAX_SIGNS: usize = 256;
/// The maximum number of failures that are proven and reported once they fail the test. Most of them have the same cause.
const MAX_FAILURES: usize = 2 * BAD_RUNS;

/// The user's settings that decide which findings make a hunt fail.
#[derive(Clone, Copy)]
pub(super) struct Acceptance<'a> {
    pub suppressions: &'a Suppressions,
    /// Whether the user gave a baseline. It accepts groups of entries, so whether it accepts a finding is known only at the end.
    pub has_baseline: bool,
    pub fails_on: Verdict,
}

/// All possible bugs (claims) of a hunt with their states: races, static warnings, lock cycles and observed symptoms.
pub(super) struct Ledger<'a> {
    pub races: Vec<Claim<Race>>,
    pub warnings: Vec<Claim<Warning>>,
    pub cycles: Vec<Claim<Cycle>>,
    pub signs: Vec<Claim<Seen>>,
    /// A record of which kinds of runs have passed.
    pub passed: Passed,
    /// A reproduced run that passes, if every run under the default schedule fails.
    pub passing_proof: Option<Proof>,
    /// The number of runs without detection that a limit stopped.
    pub stopped_runs: u32,
    /// The numbers of misuses and of other symptoms that were dropped because [`MAX_SIGNS`] was reached.
    pub dropped: (u64, u32),
    /// Whether an earlier hunt of this program and input has attributed a failure to a race.
    pub has_stored_harm: bool,
    acceptance: Acceptance<'a>,
    /// The indices in `races` of the predicted races, by fingerprint.
    predicted: HashMap<String, usize>,
    /// The fingerprints of the entries that each rule has suppressed.
    suppressed: BTreeMap<String, BTreeSet<String>>,
    has_suppressed_race: bool,
    /// Whether a claim seemed to fail the test, although the final report has no finding that does.
    has_lost_finding: bool,
    runs: u64,
}

/// The part of a claim of any kind that the hunt's verdict depends on.
struct Standing {
    state: State,
    fails_test: bool,
}

fn standings<T: Topic>(claims: &[Claim<T>]) -> impl Iterator<Item = Standing> {
    claims.iter().map(|claim| Standing {
        state: claim.state(),
        fails_test: claim.fails_test,
    })
}

impl<'a> Ledger<'a> {
    pub fn new(acceptance: Acceptance<'a>) -> Ledger<'a> {
        Ledger {
            races: Vec::new(),
            warnings: Vec::new(),
            cycles: Vec::new(),
            signs: Vec::new(),
            passed: Passed::default(),
            passing_proof: None,
            stopped_runs: 0,
            dropped: (0, 0),
            has_stored_harm: false,
            acceptance,
            predicted: HashMap::new(),
            suppressed: BTreeMap::new(),
            has_suppressed_race: false,
            has_lost_finding: false,
            runs: 0,
        }
    }

    /// Adds the symptoms in a run log as claims. Returns the number of failures that searches have shown for the first time.
    pub fn record(&mut self, entries: Entries) -> usize {
        let mut news = 0;
        for mut sighting in entries.sightings {
            sighting.first_run += self.runs;
            let is_new_failure = sighting.is_sought && matches!(sighting.sign, Sign::Failure(..));
            match self.position(&sighting.sign) {
                Some(index) => {
                    let known = &mut self.signs[index].about.sighting;
                    news += usize::from(is_new_failure && !known.is_sought && index < MAX_EXAMINED);
                    known.merge(sighting);
                }
                None if self.signs.len() < MAX_SIGNS => {
                    news += usize::from(is_new_failure && self.signs.len() < MAX_EXAMINED);
                    let decided = sighting.sign.is_hazard().then_some(State::Excused(Excuse::Hazard));
                    let claim = Claim::new(Seen::new(sighting));
                    self.signs.push(Claim { decided, ..claim });
                }
                None if matches!(sighting.sign, Sign::Misuse(..)) => self.dropped.0 += 1,
                None => self.dropped.1 += 1,
            }
        }
        self.runs += entries.runs;
        self.passed.merge(entries.passed);
        news
    }

    /// The index in `signs` of the claim for this symptom.
    pub fn position(&self, sign: &Sign) -> Option<usize> {
        self.signs
            .iter()
            .position(|claim| claim.about.sighting.sign.is_same(sign))
    }

    /// The position of the predicted race with this fingerprint.
    pub fn predicted(&self, fingerprint: &str) -> Option<usize> {
        self.predicted.get(fingerprint).copied()
    }

    /// Adds a race, and returns its position.
    pub fn add_race(&mut self, race: Race) -> usize {
        let index = self.races.len();
        self.predicted
            .extend(race.is_predicted.then(|| (race.fingerprint.clone(), index)));
        self.races.push(Claim::new(race));
        index
    }

    /// The rule that suppresses this finding, if any. The finding is then counted under that rule.
    pub fn suppresses(&mut self, finding: &Finding) -> Option<String> {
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
        self.races[index].decided = Some(State::Excused(Excuse::Suppressed));
        self.has_suppressed_race = true;
        let failures = self.signs.iter_mut().filter(|claim| claim.about.failure.is_some());
        failures.for_each(|claim| claim.fails_test = false);
    }

    /// Whether a suppressed race may turn out to cause this finding.
    pub fn may_follow_suppressed_race(&self, finding: &Finding) -> bool {
        self.has_suppressed_race && bad_end::is_mere_end(finding)
    }

    /// The number of suppressed entries, and a notice for each rule.
    pub fn suppressed(&self) -> (u32, Vec<Notice>) {
        let notice = |(rule, entries): (&String, &BTreeSet<String>)| Notice::Suppressed {
            rule: rule.clone(),
            findings: entries.len(),
        };
        let count = self.suppressed.values().map(|entries| entries.len() as u32).sum();
        (count, self.suppressed.iter().map(notice).collect())
    }

    /// Decides whether the finding of a claim's proof fails the test. Returns whether it is sure to be reported or accepted.
    pub fn weigh(&mut self, id: ClaimId, finding: &Finding) -> bool {
        let suppressions = self.acceptance.suppressions;
        // A rule may name the kind of a failure or a statement of its trace, and only the minimisation gives it those.
        let is_final = match id {
            ClaimId::Sign(index) if !suppressions.is_empty() => {
                let claim = &self.signs[index];
                let is_explained = |proof: &Proof| claim.explained.is_some() || proof.varies || proof.story.is_some();
                (claim.about.failure.as_ref()).is_none_or(|failure| is_explained(&failure.proof))
            }
            ClaimId::Race(index) => self.races[index].about.doubtful_proof().is_none(),
            _ => true,
        };
        let stands =
            is_final && !self.may_follow_suppressed_race(finding) && suppressions.suppresses(finding).is_none();
        let fails_test = stands && self.counts(finding);
        match id {
            ClaimId::Race(index) => self.races[index].fails_test = fails_test,
            ClaimId::Warning(index) => self.warnings[index].fails_test = fails_test,
            ClaimId::Cycle(index) => self.cycles[index].fails_test = fails_test,
            ClaimId::Sign(index) => self.signs[index].fails_test = fails_test,
        }
        stands
    }

    /// Whether a finding that is not suppressed is sure to fail the test.
    pub fn counts(&self, finding: &Finding) -> bool {
        !self.acceptance.has_baseline && finding.verdict >= self.acceptance.fails_on.max(Verdict::Real)
    }

    fn standings(&self) -> impl Iterator<Item = Standing> {
        let predictions = standings(&self.races).chain(standings(&self.warnings));
        predictions.chain(standings(&self.cycles)).chain(standings(&self.signs))
    }

    /// Whether some finding fails the test.
    pub fn fails_test(&self) -> bool {
        self.standings().any(|claim| claim.fails_test)
    }

    /// Whether some claim is proven.
    pub fn has_proof(&self) -> bool {
        self.standings().any(|claim| claim.state == State::Proven)
    }

    /// The number of observed symptoms (signs) that are proven.
    pub fn proven_signs(&self) -> usize {
        self.signs.iter().filter(|claim| claim.state() == State::Proven).count()
    }

    fn has_harmful_race(&self) -> bool {
        let races = self.races.iter().map(|claim| (claim.fails_test, &claim.about.case));
        let warnings = self.warnings.iter().map(|claim| (claim.fails_test, &claim.about.case));
        self.has_stored_harm || races.chain(warnings).any(|(fails, case)| fails && case.harm.is_some())
    }

    /// The proven failures that depend on the schedule and fail the test.
    fn failing(&self) -> impl Iterator<Item = &Seen> {
        let failing = self
            .signs
            .iter()
            .filter(|claim| claim.fails_test && claim.state() == State::Proven);
        let is_failure = |seen: &&Seen| seen.failure.is_some() && seen.reported == Reported::Failure;
        failing.map(|claim| &claim.about).filter(is_failure)
    }

    /// Whether a finding that includes a failure fails the test.
    pub fn fails_with_failure(&self) -> bool {
        let has_failure = |claim: &Claim<Seen>| claim.fails_test && claim.about.failure.is_some();
        self.has_harmful_race()
            || self.cycles.iter().any(|claim| claim.fails_test)
            || self.signs.iter().any(has_failure)
    }

    /// Whether a failure is proven, whether or not it fails the test.
    pub fn has_failure(&self) -> bool {
        let is_bug = |claim: &Claim<Seen>| claim.about.failure.is_some() && claim.about.reported == Reported::Failure;
        self.races.iter().any(|claim| claim.about.case.harm.is_some())
            || self.cycles.iter().any(|claim| claim.state() == State::Proven)
            || self
                .signs
                .iter()
                .any(|claim| claim.state() == State::Proven && is_bug(claim))
    }

    /// Whether everything that runs have shown is suppressed, or may be in the user's baseline.
    pub fn has_only_accepted(&self) -> bool {
        let is_doubtful = |claim: &Claim<Seen>| {
            let is_open = claim.about.sighting.is_sought && claim.state() == State::Open;
            is_open || claim.state() == State::Unproven || claim.about.reported == Reported::Assumption
        };
        self.may_accept_all() && !self.signs.iter().any(is_doubtful)
    }

    /// Whether the user accepts some findings, and none is sure to fail the test.
    pub fn may_accept_all(&self) -> bool {
        (self.acceptance.has_baseline || !self.acceptance.suppressions.is_empty()) && !self.fails_test()
    }

    /// Fills in the fields of the planner's view that may end a search early: which kinds of finding fail the test.
    pub fn describe(&self, view: &mut View) {
        let staleness = || self.failing().filter_map(Seen::staleness);
        view.fails_test = self.fails_test();
        view.has_failing_race = self.races.iter().any(|claim| claim.fails_test);
        view.has_harmful_race = self.has_harmful_race();
        view.has_failure = staleness().any(|staleness| staleness == Staleness::None);
        let stale = staleness().filter(|staleness| *staleness != Staleness::None).min();
        view.stale_failure_on_x86 = stale.map(|staleness| staleness == Staleness::OnX86);
    }

    /// The index of the next symptom to prove. Until the hunt `is_ending`, only symptoms from searches qualify: the others are mostly
    /// consequences of the finding whose proof showed them. Stalls are handled in a separate step.
    pub fn due(&self, is_ending: bool) -> Option<usize> {
        let has_misuse = self.signs.iter().any(|claim| claim.about.misuse.is_some());
        self.signs.iter().position(|claim| {
            let Seen { sighting, tries, .. } = &claim.about;
            let Some(Example { plan, run }) = sighting.examples.first().map(|first| &**first) else {
                return false;
            };
            let max_tries = match sighting.sign {
                Sign::DoubleFree | Sign::FreedAccesses(_) => MAX_EXAMINED,
                _ => MAX_FAILURES,
            };
            let is_wanted = match (&sighting.sign, claim.state()) {
                (Sign::Stall(..), _) => false,
                // A later run without detection would give a further misuse a better report.
                (Sign::Misuse(..), State::Open | State::Unproven) => {
                    is_ending || *tries == 0 && (!has_misuse || matches!(plan.mode, Mode::Confirm(_)))
                }
                (_, State::Open | State::Unproven | State::Excused(Excuse::Refuted)) => sighting.is_sought || is_ending,
                (_, State::Proven) => {
                    let has_fewer_stale_reads = |own| Staleness::of(plan, run) < own;
                    sighting.is_sought && claim.about.staleness().is_some_and(has_fewer_stale_reads)
                }
                _ => false,
            };
            is_wanted && (*tries as usize) < max_tries
        })
    }

    /// The proven claim whose finding covers the failure in `example`, a run of the symptom at `index` with these stale reads.
    pub fn cause_of(&self, index: usize, example: &Example, staleness: Staleness) -> Option<ClaimId> {
        let (Example { plan, run }, seen) = (example, &self.signs[index].about);
        let end = BadEnd::of(run);
        let is_attributed = |claim: &Claim<Race>| {
            let case = &claim.about.case;
            let proof = case.shown.as_ref().filter(|_| case.harm.is_some());
            // A failure that a suppressed race shares may still be another bug. The report decides that.
            let stands = claim.fails_test || self.acceptance.suppressions.is_empty();
            stands && proof.is_some_and(|proof| BadEnd::of(&proof.run).same_cause(&end))
        };
        let is_cycle = |claim: &Claim<Cycle>| {
            let case = &claim.about.case;
            case.shown.is_some() && (run.records.deadlock.iter()).any(|deadlock| is_at(&case.places, deadlock))
        };
        // The tries of one cycle may end in another deadlock that nothing has predicted.
        let is_deadlock = |seen: &&Seen| (seen.failure.iter()).any(|failure| failure.outcome == Outcome::Deadlock);
        let wants_variant = Outcome::of(run) == Outcome::Deadlock
            && matches!(plan.policy, Policy::CycleDirected { .. })
            && seen.sighting.is_sought
            && self.failing().filter(is_deadlock).count() < BAD_RUNS;
        let covers = |(other, claim): (usize, &Claim<Seen>)| {
            let Some(failure) = &claim.about.failure else {
                return false;
            };
            let is_bug = claim.state() == State::Proven && claim.about.reported != Reported::Assumption;
            let is_same_variant = || Sign::is_same_failure(&failure.proof.run, run);
            (other != index && is_bug && claim.about.staleness() <= Some(staleness) && failure.end().same_cause(&end))
                && (claim.fails_test && !wants_variant || is_same_variant())
        };
        let race = self.races.iter().position(is_attributed).map(ClaimId::Race);
        race.or_else(|| self.cycles.iter().position(is_cycle).map(ClaimId::Cycle))
            .or_else(|| self.signs.iter().enumerate().position(covers).map(ClaimId::Sign))
    }

    /// The state for a failure that needs no proof of its own or exceeds the limit on proofs. `None` if it should be proven.
    pub fn without_proof(&self, index: usize, example: &Example) -> Option<State> {
        let (claim, staleness) = (&self.signs[index], Staleness::of(&example.plan, &example.run));
        let is_further = match claim.about.sighting.is_sought && staleness == Staleness::None {
            true => self.failing().count() >= MAX_FAILURES,
            false => self.fails_with_failure() && !claim.fails_test,
        };
        let proven = self.signs.iter().filter(|claim| claim.about.failure.is_some());
        match self.cause_of(index, example, staleness) {
            Some(cause) => Some(State::CausedBy(cause)),
            None if is_further => Some(State::Excused(Excuse::TestFailsAlready)),
            None => (proven.count() >= MAX_EXAMINED).then_some(State::Unproven),
        }
    }

    /// Records the proven failure of the symptom at `index`. Returns false if another claim already covers that failure.
    pub fn set_failure(&mut self, index: usize, failure: ProvenFailure) -> bool {
        let example = Example {
            plan: failure.proof.plan.clone(),
            run: failure.proof.run.clone(),
        };
        let staleness = Staleness::of(&example.plan, &example.run);
        if let Some(cause) = self.cause_of(index, &example, staleness) {
            self.signs[index].decided = Some(State::CausedBy(cause));
            return false;
        }
        // A failure is better explained with fewer stale reads.
        for claim in &mut self.signs {
            let has_same_cause = |known: &ProvenFailure| known.end().same_cause(&failure.end());
            if claim.about.staleness() > Some(staleness) && claim.about.failure.as_ref().is_some_and(has_same_cause) {
                (claim.decided, claim.fails_test) = (Some(State::CausedBy(ClaimId::Sign(index))), false);
            }
        }
        let claim = &mut self.signs[index];
        (claim.about.failure, claim.decided, claim.explained) = (Some(failure), Some(State::Proven), None);
        true
    }

    /// Reconciles the claims with the report's findings, which have the final suppressions and include those of earlier hunts. Returns the
    /// count of unproven races from earlier hunts, if there are any, as remaining work.
    pub fn close(&mut self, findings: &[Finding]) -> Option<Remaining> {
        let unproven = findings.iter().filter(|finding| finding.unproven.is_some());
        let mut unproven = BTreeSet::from_iter(unproven.map(|finding| finding.fingerprint.as_str()));
        for claim in self.races.iter_mut().filter(|claim| claim.is_listed()) {
            if unproven.remove(&*claim.about.fingerprint) {
                claim.decided = Some(State::Unproven);
            }
        }
        self.has_lost_finding = self.fails_test() && !findings.iter().any(|finding| self.counts(finding));
        let is_further = |claim: &&mut Claim<Seen>| claim.state() == State::Excused(Excuse::TestFailsAlready);
        for claim in self
            .signs
            .iter_mut()
            .filter(is_further)
            .filter(|_| self.has_lost_finding)
        {
            claim.decided = Some(State::Unproven);
        }
        let count = unproven.len() as u32;
        (count > 0).then_some(Remaining::UnprovenRaces { count })
    }

    /// Whether searches may have ended because of a finding that was suppressed after all.
    pub fn has_ended_search_in_vain(&self) -> bool {
        self.has_lost_finding
    }

    /// Whether a claim may be the cause of a failure that cannot be repeated, such as that of a native run.
    pub fn may_explain_native_failure(&self) -> bool {
        self.has_proof() || self.has_stored_harm || self.has_suppressed_race
    }

    /// The failures that runs have shown, and that are neither proven nor exempt from proof.
    pub fn unproven_failures(&self) -> impl Iterator<Item = &Seen> {
        let is_unproven = |claim: &&Claim<Seen>| match (&claim.about.sighting.sign, claim.state()) {
            (_, State::Unproven) => true,
            // The report counts the runs that were stopped, and a stall is a candidate.
            (Sign::Overdue | Sign::Stall(..) | Sign::DoubleFree, _) => false,
            (_, state) => state == State::Open,
        };
        self.signs.iter().filter(is_unproven).map(|claim| &claim.about)
    }

    /// The work that the claims leave undone. A hunt is complete if this is empty and its searches are done.
    pub fn remaining(&self) -> Vec<Remaining> {
        let stalls = self
            .signs
            .iter()
            .filter(|claim| matches!(claim.about.sighting.sign, Sign::Stall(..)));
        let predictions = standings(&self.races).chain(standings(&self.warnings));
        let states = predictions.chain(standings(&self.cycles)).map(|claim| claim.state);
        let untried = states
            .chain(stalls.map(Claim::state))
            .filter(|state| *state == State::Open);
        let untried = untried.count() as u32;
        let races = self
            .races
            .iter()
            .filter(|claim| claim.state() == State::Unproven)
            .count() as u32;
        let dropped = if self.fails_with_failure() { 0 } else { self.dropped.1 };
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
