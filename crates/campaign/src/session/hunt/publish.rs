//! Turns a proven bug into a finding, and passes it to the hunt's list of possible bugs, the session and the store at once, so that the
//! finding is not lost however the process ends afterwards.

use super::archive::{FindingWithRun, HuntStore};
use super::claim::{FailureClass, PossibleBugId, PossibleLockCycle, PossibleRace, SeenSymptom};
use super::hunter::HuntState;
use super::predictions::warning_to_race;
use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::store::{Execution, Tried};
use deadheat_confirm::sign::Sign;
use deadheat_confirm::{Case, ProvenFailure};
use deadheat_model::{FindingKind, Verdict};
use deadheat_report::Finding;
use deadheat_report::cause::{self, Origin, Sources};
use std::time::Instant;

pub(super) fn race_finding(archive: HuntStore<'_>, names: &mut Names<'_>, race: &PossibleRace) -> FindingWithRun {
    let execution = race.case.shown.as_ref().map(|proof| archive.execution_of_proof(proof));
    (names.build_race_finding(&race.candidate, &race.case), execution)
}

/// The report entry of a lock-order cycle: the proven deadlock if a run reached it, or else a suspected finding.
pub(super) fn cycle_finding(
    archive: HuntStore<'_>,
    names: &mut Names<'_>,
    PossibleLockCycle { cycle, case }: &PossibleLockCycle,
) -> FindingWithRun {
    let Some(failure) = case.shown.clone().and_then(ProvenFailure::of) else {
        return (cycle.suspected(names, case), None);
    };
    let finding = Finding {
        kind: FindingKind::Deadlock,
        tries: case.tries,
        hits: case.hits,
        fingerprint: cycle.fingerprint.clone(),
        ..bad_end::finding(names, &failure)
    };
    (finding, Some(archive.execution_of_proof(&failure.proof)))
}

/// The report entry of the failure or API misuse that a run has shown. A misuse without a proof is reported as suspected.
pub(super) fn symptom_finding(
    archive: HuntStore<'_>,
    names: &mut Names<'_>,
    seen: &SeenSymptom,
) -> Option<FindingWithRun> {
    if let Some(failure) = &seen.failure {
        let mut finding = match seen.reported {
            FailureClass::Failure => bad_end::finding(names, failure),
            FailureClass::Crash => bad_end::crash(names, failure),
            FailureClass::Assumption => bad_end::timing(names, failure),
        };
        if seen.has_own_cause {
            let origin = Origin::of(&finding, None, &mut Sources::default());
            finding.fingerprint = cause::corrected(&finding.fingerprint, &origin.key);
        }
        return Some((finding, Some(archive.execution_of_proof(&failure.proof))));
    }
    let proof = seen.misuse.as_ref();
    let records = &proof.map_or(&seen.example_run()?.run, |proof| &proof.run).records;
    let misuse =
        (records.misuses.iter()).find(|misuse| seen.sighting.sign.is_same_symptom(&Sign::of_misuse(misuse)))?;
    let execution = proof.map(|proof| Execution {
        meeting: Some(misuse.number),
        ..archive.execution_of_proof(proof)
    });
    let finding = names.misuse(misuse, records, proof.is_some(), seen.sighting.baseline_runs);
    Some((finding, execution))
}

/// The finding and run of the possible bug `id`. `None` if it has no proof, except for an API misuse, which is then reported as suspected.
fn finding_if_proven(hunter: &HuntState<'_>, names: &mut Names<'_>, id: PossibleBugId) -> Option<FindingWithRun> {
    let (archive, ledger) = (hunter.archive, &hunter.ledger);
    match id {
        PossibleBugId::Race(index) => {
            let race = &ledger.races[index].about;
            race.case.shown.is_some().then(|| race_finding(archive, names, race))
        }
        PossibleBugId::Warning(index) => {
            let (candidate, case) = warning_to_race(&ledger.warnings[index].about.case, &hunter.phase.sites)?;
            Some(race_finding(archive, names, &PossibleRace::new(candidate, case, false)))
        }
        PossibleBugId::Cycle(index) => {
            let cycle = &ledger.cycles[index].about;
            cycle.case.shown.is_some().then(|| cycle_finding(archive, names, cycle))
        }
        PossibleBugId::Sign(index) => symptom_finding(archive, names, &ledger.signs[index].about),
    }
}

/// Builds the findings of the proven bugs among `ids`, records whether they fail the test, and passes them to the session. Returns them.
pub(super) fn report_proven(
    hunter: &mut HuntState<'_>,
    ids: impl IntoIterator<Item = PossibleBugId>,
) -> Vec<FindingWithRun> {
    let sites = hunter.phase.sites.clone();
    let (mut names, mut entries) = (Names::new(&sites), Vec::new());
    for id in ids {
        let Some(entry) = finding_if_proven(hunter, &mut names, id) else {
            continue;
        };
        let (finding, proofs) = (&entry.0, &mut hunter.proofs);
        if hunter.ledger.decide_if_fails_test(id, finding) && finding.verdict >= Verdict::Real {
            (proofs.first_finding).get_or_insert((Instant::now(), hunter.phase.schedules));
            if finding.known_as().any(|key| proofs.known.contains(&key)) {
                proofs.known.insert(finding.fingerprint.clone());
                proofs.shows_known = true;
            }
            hunter.collector.on_findings_proven([finding], &hunter.progress);
        }
        // Such a race may end up as a line under a timing assumption.
        if !matches!(id, PossibleBugId::Race(index) if hunter.ledger.races[index].about.stall_dependent_proof().is_some())
        {
            entries.push(entry);
        }
    }
    entries
}

/// Stores the findings of races and lock cycles, and the number of proof attempts for the possible bugs in `tried`. Failures are stored
/// only with the final report, because explaining a failure can still change its name.
pub(super) fn store_findings(hunter: &HuntState<'_>, tried: &[PossibleBugId], mut entries: Vec<FindingWithRun>) {
    let (archive, ledger, allowed) = (hunter.archive, &hunter.ledger, hunter.runner.rules.tries);
    let counts = |tries, met, hits, settled| Tried {
        tries,
        met,
        hits,
        settled,
        allowed,
    };
    let of_case = |case: &Case| counts(case.tries, case.met, case.hits, case.settled.is_some());
    let tries = |id: &PossibleBugId| match *id {
        PossibleBugId::Race(index) => {
            let race = &ledger.races[index].about;
            (race.case.tries > 0).then(|| (&*race.fingerprint, of_case(&race.case)))
        }
        PossibleBugId::Cycle(index) => {
            let PossibleLockCycle { cycle, case } = &ledger.cycles[index].about;
            let tried = counts(case.tries, case.hits, case.hits, case.settled.is_some());
            Some((&*cycle.fingerprint, tried))
        }
        PossibleBugId::Warning(_) | PossibleBugId::Sign(_) => None,
    };
    let tried = Vec::from_iter(tried.iter().filter_map(tries));
    if !tried.is_empty() || !entries.is_empty() {
        archive.set_origin_and_replay_token(&mut entries);
        let saved = (archive.store).together(|| archive.save_results(&hunter.runner.stage, &tried, &mut entries));
        hunter.notes.ok_or_record(saved);
    }
}
