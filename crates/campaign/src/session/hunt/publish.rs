//! Turns a proven claim into a finding, and passes it to the ledger, the session and the store at once, so that the finding is not lost
//! however the process ends afterwards.

use super::archive::{Archive, Entry};
use super::claim::{ClaimId, Cycle, Race, Reported, Seen};
use super::hunter::Hunter;
use super::predictions::as_race;
use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::store::{Execution, Tried};
use deadheat_confirm::sign::Sign;
use deadheat_confirm::{Case, ProvenFailure};
use deadheat_model::{FindingKind, Verdict};
use deadheat_report::Finding;
use deadheat_report::cause::{self, Origin, Sources};
use std::time::Instant;

pub(super) fn race_entry(archive: Archive<'_>, names: &mut Names<'_>, race: &Race) -> Entry {
    let execution = race.case.shown.as_ref().map(|proof| archive.execution(proof));
    (names.race(&race.candidate, &race.case), execution)
}

/// The report entry of a lock-order cycle: the proven deadlock if a run reached it, or else a suspected finding.
pub(super) fn cycle_entry(archive: Archive<'_>, names: &mut Names<'_>, Cycle { cycle, case }: &Cycle) -> Entry {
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
    (finding, Some(archive.execution(&failure.proof)))
}

/// The report entry of the failure or API misuse that a run has shown. A misuse without a proof is reported as suspected.
pub(super) fn sign_entry(archive: Archive<'_>, names: &mut Names<'_>, seen: &Seen) -> Option<Entry> {
    if let Some(failure) = &seen.failure {
        let mut finding = match seen.reported {
            Reported::Failure => bad_end::finding(names, failure),
            Reported::Crash => bad_end::crash(names, failure),
            Reported::Assumption => bad_end::timing(names, failure),
        };
        if seen.has_own_gap {
            let origin = Origin::of(&finding, None, &mut Sources::default());
            finding.fingerprint = cause::corrected(&finding.fingerprint, &origin.key);
        }
        return Some((finding, Some(archive.execution(&failure.proof))));
    }
    let proof = seen.misuse.as_ref();
    let records = &proof.map_or(&seen.example()?.run, |proof| &proof.run).records;
    let misuse = (records.misuses.iter()).find(|misuse| seen.sighting.sign.is_same(&Sign::of_misuse(misuse)))?;
    let execution = proof.map(|proof| Execution {
        meeting: Some(misuse.number),
        ..archive.execution(proof)
    });
    let finding = names.misuse(misuse, records, proof.is_some(), seen.sighting.baseline_runs);
    Some((finding, execution))
}

/// The report entry of a claim. None if the claim has no proof, except for an API misuse, which is then reported as suspected.
fn proven_entry(hunter: &Hunter<'_>, names: &mut Names<'_>, id: ClaimId) -> Option<Entry> {
    let (archive, ledger) = (hunter.archive, &hunter.ledger);
    match id {
        ClaimId::Race(index) => {
            let race = &ledger.races[index].about;
            race.case.shown.is_some().then(|| race_entry(archive, names, race))
        }
        ClaimId::Warning(index) => {
            let (candidate, case) = as_race(&ledger.warnings[index].about.case, &hunter.phase.sites)?;
            Some(race_entry(archive, names, &Race::new(candidate, case, false)))
        }
        ClaimId::Cycle(index) => {
            let cycle = &ledger.cycles[index].about;
            cycle.case.shown.is_some().then(|| cycle_entry(archive, names, cycle))
        }
        ClaimId::Sign(index) => sign_entry(archive, names, &ledger.signs[index].about),
    }
}

/// Passes the findings of the proven claims among `ids` to the ledger and the session. Returns their report entries.
pub(super) fn announce(hunter: &mut Hunter<'_>, ids: impl IntoIterator<Item = ClaimId>) -> Vec<Entry> {
    let sites = hunter.phase.sites.clone();
    let (mut names, mut entries) = (Names::new(&sites), Vec::new());
    for id in ids {
        let Some(entry) = proven_entry(hunter, &mut names, id) else {
            continue;
        };
        let (finding, proofs) = (&entry.0, &mut hunter.proofs);
        if hunter.ledger.weigh(id, finding) && finding.verdict >= Verdict::Real {
            (proofs.first_finding).get_or_insert((Instant::now(), hunter.phase.schedules));
            if finding.known_as().any(|key| proofs.known.contains(&key)) {
                proofs.known.insert(finding.fingerprint.clone());
                proofs.shows_known = true;
            }
            hunter.collector.proven([finding], &hunter.progress);
        }
        // Such a race may end up as a line under a timing assumption.
        if !matches!(id, ClaimId::Race(index) if hunter.ledger.races[index].about.doubtful_proof().is_some()) {
            entries.push(entry);
        }
    }
    entries
}

/// Stores the report entries of races and lock cycles, and the number of proof attempts for the claims in `tried`. Failures are stored only
/// with the final report, because explaining a failure can still change its name.
pub(super) fn save(hunter: &Hunter<'_>, tried: &[ClaimId], mut entries: Vec<Entry>) {
    let (archive, ledger, allowed) = (hunter.archive, &hunter.ledger, hunter.runner.rules.tries);
    let counts = |tries, met, hits, settled| Tried {
        tries,
        met,
        hits,
        settled,
        allowed,
    };
    let of_case = |case: &Case| counts(case.tries, case.met, case.hits, case.settled.is_some());
    let tries = |id: &ClaimId| match *id {
        ClaimId::Race(index) => {
            let race = &ledger.races[index].about;
            (race.case.tries > 0).then(|| (&*race.fingerprint, of_case(&race.case)))
        }
        ClaimId::Cycle(index) => {
            let Cycle { cycle, case } = &ledger.cycles[index].about;
            let tried = counts(case.tries, case.hits, case.hits, case.settled.is_some());
            Some((&*cycle.fingerprint, tried))
        }
        ClaimId::Warning(_) | ClaimId::Sign(_) => None,
    };
    let tried = Vec::from_iter(tried.iter().filter_map(tries));
    if !tried.is_empty() || !entries.is_empty() {
        archive.locate(&mut entries);
        let saved = (archive.store).together(|| archive.save(&hunter.runner.stage, &tried, &mut entries));
        hunter.notes.or_default(saved);
    }
}
