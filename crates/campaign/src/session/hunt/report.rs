//! Turns the possible findings that a hunt has collected into reported findings, stores them, and merges them with those of earlier hunts.

use super::archive::FindingWithRun;
use super::claim::{BugProofState, FailureClass, PossibleBugId, PossibleRace, SeenSymptom, TrackedBug};
use super::hunter::HuntState;
use super::publish::{cycle_finding, race_finding, symptom_finding};
use super::searchable::code_with_untracked_sync;
use super::suppressed_races::SuppressedRaces;
use crate::findings::describe::Names;
use crate::findings::{bad_end, scenario};
use crate::store::StoreError;
use deadheat_confirm::sign::Sign;
use deadheat_confirm::stall::stall_ms;
use deadheat_confirm::{Executed, Outcome, ProvenFailure};
use deadheat_model::{Evidence, FindingKind, HarmKind, Verdict};
use deadheat_report::unproven::Unproven;
use deadheat_report::words::{self, count};
use deadheat_report::{Finding, Notice, cause};
use deadheat_wire::record::{FreedUseKind, UnseenPlace};
use std::collections::{BTreeSet, HashSet};

/// The report entries of the predicted lock cycles and of the races, proven or not.
pub(super) fn race_and_cycle_entries(hunter: &HuntState<'_>) -> Vec<FindingWithRun> {
    let (archive, ledger, mut names) = (hunter.archive, &hunter.ledger, Names::new(&hunter.phase.sites));
    let mut cycles = Vec::from_iter(ledger.cycles.iter().filter(|claim| claim.is_reportable()));
    cycles.sort_by_key(|claim| &claim.about.cycle.fingerprint);
    let mut entries = Vec::from_iter(
        cycles
            .iter()
            .map(|claim| cycle_finding(archive, &mut names, &claim.about)),
    );
    let ranked = hunter.ranking.races.iter().map(|index| &ledger.races[*index]);
    let others = ledger.races.iter().filter(|claim| !claim.about.is_predicted);
    for claim in ranked.chain(others).filter(|claim| claim.is_reportable()) {
        let (finding, execution) = race_finding(archive, &mut names, &claim.about);
        let unproven = why_unproven(hunter, &claim.about);
        let finding = match fails_without_proof(hunter, &claim.about, unproven.as_ref()) {
            true => Finding {
                evidence: Some(Evidence::Observed),
                ..finding
            },
            false => Finding { unproven, ..finding },
        };
        entries.push((finding, execution));
    }
    entries
}

/// Whether an unproven race still fails the hunt. It does if a proof run showed it but could not be repeated, or if no time was left for
/// such a run and the detector saw all synchronisation that could order the accesses.
fn fails_without_proof(hunter: &HuntState<'_>, race: &PossibleRace, why: Option<&Unproven>) -> bool {
    let (sites, baseline) = (&hunter.phase.sites, &hunter.runner.baseline);
    let knows_orders = !hunter.phase.limits.may_lack_kernel_order()
        && sites.foreign().next().is_none()
        && baseline.opaque_libraries.is_empty();
    match why {
        _ if hunter.runner.stage.program.is_python() => false,
        Some(Unproven::NoTime) => knows_orders && race.case.targets.unordered && !hunter.runner.stage.interrupted(),
        _ => race.case.unrepeated > 0 && race.case.shown.is_none(),
    }
}

/// Why a race that detection saw unordered is not proven. None for any other race.
fn why_unproven(hunter: &HuntState<'_>, PossibleRace { candidate, case, .. }: &PossibleRace) -> Option<Unproven> {
    // Python code hands objects over all the time, and the interpreter orders that unseen.
    let may_be_ordered = hunter.runner.stage.program.is_python() && case.unrepeated == 0;
    if !candidate.precise || case.shown.is_some() || may_be_ordered {
        return None;
    }
    let name = |place: &UnseenPlace| match place {
        UnseenPlace::File(file) => file.clone(),
        UnseenPlace::Assembly(site) => match hunter.phase.sites.function(*site) {
            function if function.line == 0 => format!("assembly in {}", function.name),
            function => format!("assembly at {}:{}", function.file, function.line),
        },
    };
    let mut places = code_with_untracked_sync(hunter);
    places.extend(case.unseen.iter().map(name));
    places.sort();
    places.dedup();
    Some(match () {
        () if case.unrepeated > 0 => Unproven::NotRepeated,
        () if !places.is_empty() => Unproven::UnseenCode { places },
        () if case.settled.is_none() || case.is_cut || case.inconclusive == case.tries => Unproven::NoTime,
        () => Unproven::NotShown,
    })
}

/// Whether another entry better describes a failure that occurs in every default-schedule run. A crash in freed memory is reported as that
/// memory fault, and the fault as the use of a block that was freed at the same place.
fn is_reported_elsewhere(hunter: &HuntState<'_>, seen: &SeenSymptom, failure: &ProvenFailure) -> bool {
    let is_use = |seen: &SeenSymptom| matches!(seen.sighting.sign, Sign::BaselineUse(..));
    let signs = hunter.ledger.signs.iter().map(|claim| &claim.about);
    let mut uses = signs
        .filter(|seen| is_use(seen))
        .filter_map(|seen| seen.failure.as_ref());
    let faults = |used: &ProvenFailure| used.proof.run.records.freed_uses[0].kind == FreedUseKind::Fault;
    let freed = |used: &ProvenFailure| match &used.outcome {
        Outcome::FreedUse { place, .. } => place.freed.clone(),
        _ => None,
    };
    match is_use(seen) {
        true => faults(failure) && uses.any(|used| !faults(used) && freed(used) == freed(failure)),
        false => seen.reported == FailureClass::Crash && uses.any(faults),
    }
}

/// Appends the report entries of the failures, the API misuses and the timing assumptions to `entries`.
pub(super) fn add_failure_entries(hunter: &HuntState<'_>, entries: &mut Vec<FindingWithRun>) {
    let has_entry = |claim: &&TrackedBug<SeenSymptom>| match (&claim.about.failure, claim.state()) {
        // An assumption stays open if the budget has ended its search.
        (Some(failure), BugProofState::Proven | BugProofState::Open) => {
            !is_reported_elsewhere(hunter, &claim.about, failure)
        }
        _ => matches!(claim.about.sighting.sign, Sign::Misuse(..)),
    };
    let mut signs = Vec::from_iter(hunter.ledger.signs.iter().filter(has_entry).map(|claim| &claim.about));
    // Of the entries with one fingerprint, the first is reported.
    signs.sort_by_key(|seen| match (&seen.failure, seen.reported) {
        (Some(failure), FailureClass::Failure) => (0, failure.proof.story.is_none().into()),
        (Some(_), FailureClass::Crash) => (1, 0),
        (None, _) => (2, seen.misuse.is_none().into()),
        (Some(failure), FailureClass::Assumption) => (3, stall_ms(&failure.proof.run)),
    });
    let mut names = Names::new(&hunter.phase.sites);
    for seen in signs {
        let Some(mut entry) = symptom_finding(hunter.archive, &mut names, seen) else {
            continue;
        };
        let own = hunter
            .ledger
            .symptom_index(&seen.sighting.sign)
            .map(PossibleBugId::Sign);
        let follows = |state: BugProofState| {
            seen.reported == FailureClass::Assumption && Some(state) == own.map(BugProofState::CausedBy)
        };
        let races = hunter.ledger.races.iter().filter(|claim| follows(claim.state()));
        let races =
            races.map(|claim| words::summary(&names.build_race_finding(&claim.about.candidate, &claim.about.case)));
        let ends = hunter.ledger.signs.iter().filter(|claim| follows(claim.state()));
        let crashes = ends.filter_map(|claim| {
            claim
                .about
                .failure
                .as_ref()
                .filter(|end| end.harm.kind == HarmKind::Signal)
        });
        let consequences =
            BTreeSet::from_iter(races.chain(crashes.map(|crash| format!("a crash ({})", crash.harm.detail))));
        let reasons = consequences
            .iter()
            .map(|what| format!("this follows only from the failed check: {what}"));
        entry.0.reasons.extend(reasons);
        if !duplicates_cycle(hunter, &entry.0, entries) {
            entries.push(entry);
        }
    }
}

/// Whether `failure` is the deadlock of a lock cycle that is already proven, and would be reported twice.
fn duplicates_cycle(hunter: &HuntState<'_>, failure: &Finding, entries: &[FindingWithRun]) -> bool {
    let mut proven = hunter
        .ledger
        .cycles
        .iter()
        .filter(|claim| claim.state() == BugProofState::Proven);
    // Without optimisation, a predicted cycle may name another call of the same function than the one that waits.
    let places = |finding: &Finding| bad_end::place_names(finding.threads.iter().map(|thread| &thread.stack));
    let is_alike = |(known, execution): &FindingWithRun| {
        let is_cycle = known.kind == FindingKind::Deadlock && !bad_end::is_mere_end(known);
        is_cycle && execution.is_some() && places(known) == places(failure)
    };
    let is_stuck = matches!(failure.kind, FindingKind::Deadlock | FindingKind::LostWakeup);
    is_stuck && proven.any(|claim| claim.about.cycle.is(failure))
        || failure.kind == FindingKind::Deadlock && entries.iter().any(is_alike)
}

/// Adds an entry for each static warning that no run has confirmed, with how far it was tried, and a notice that counts all warnings.
pub(super) fn add_warning_entries(hunter: &HuntState<'_>, entries: &mut Vec<FindingWithRun>) {
    let Some((mut counts, without_sites)) = hunter.proofs.warnings.clone() else {
        return;
    };
    counts.uninstrumented = without_sites.len();
    let mut add = |finding: &Finding, tries: u32, reason: String| {
        let mut finding = finding.clone();
        finding.tries = tries;
        finding.reasons.push(reason);
        entries.push((finding, None));
    };
    for claim in &hunter.ledger.warnings {
        let (case, runs) = (&claim.about.case, count(claim.about.case.tries.into(), "run"));
        let never = "the threads were never at both accesses at once";
        let (counter, reason) = match case.tries {
            _ if !claim.is_reportable() => (&mut counts.proven, None),
            0 => (&mut counts.untried, Some("not tried, because time ran out".into())),
            _ if !case.reached => (
                &mut counts.unreached,
                Some(format!("in {runs} none of its statements was executed")),
            ),
            tries if case.together == tries => (
                &mut counts.tried,
                Some(format!("in {runs} directed at it and others, {never}")),
            ),
            _ => (&mut counts.tried, Some(format!("in {runs} directed at it, {never}"))),
        };
        *counter += 1;
        reason
            .into_iter()
            .for_each(|reason| add(&claim.about.finding, case.tries, reason));
    }
    for finding in &without_sites {
        add(
            finding,
            0,
            "not tried, because one of its statements is not instrumented".into(),
        );
    }
    hunter.notes.add_notice(Notice::StaticWarnings(counts));
}

/// Attaches to each proven finding of a generated test its scenario (the calls of each thread), with the call results from a replay.
fn add_scenarios(hunter: &HuntState<'_>, entries: &mut [FindingWithRun]) {
    // A run that the budget cuts would show calls as unfinished.
    let (stage, deadline) = (&hunter.runner.stage, hunter.runner.stage.deadline());
    stage.set_deadline(None);
    for (finding, execution) in entries.iter_mut().filter(|_| hunter.options.scenario.is_some()) {
        let run = execution
            .as_ref()
            .map(|execution| stage.executor().run(&execution.plan));
        if let Some((run, execution)) = hunter.notes.ok_or_record(run.transpose()).zip(execution.as_ref()) {
            let executed = Executed::from_run(&run, &execution.plan.values);
            finding.scenario = executed.map(|executed| scenario::describe_scenario(stage, &run, &executed, finding));
        }
    }
    stage.set_deadline(deadline);
}

/// Removes the entries that are suppressed, only deserve a notice or duplicate another, and groups the remaining ones by cause.
pub(super) fn filter_and_group_findings(
    hunter: &mut HuntState<'_>,
    entries: &mut Vec<FindingWithRun>,
) -> SuppressedRaces {
    // A deadlock may have happened in another run than the tries of its cycle.
    let proven = entries
        .iter()
        .filter(|(finding, _)| finding.verdict > Verdict::Suspected);
    let proven = HashSet::<String>::from_iter(proven.map(|(finding, _)| finding.fingerprint.clone()));
    entries.retain(|(finding, _)| finding.verdict > Verdict::Suspected || !proven.contains(&finding.fingerprint));
    let sites = hunter.phase.sites.clone();
    let suppressed = SuppressedRaces::extract_from(hunter, &mut Names::new(&sites), entries);
    bad_end::leave_out_laid(entries, |(finding, _)| finding);
    add_scenarios(hunter, entries);
    hunter.archive.set_origin_and_replay_token(entries);
    let mut seen = HashSet::new();
    entries.retain(|(finding, _)| seen.insert(finding.fingerprint.clone()));
    let is_hazard =
        |(finding, _): &mut FindingWithRun| finding.misuse.as_ref().is_some_and(|misuse| misuse.kind.is_hazard());
    let hazards = entries
        .extract_if(.., is_hazard)
        .filter_map(|(finding, _)| finding.misuse);
    hunter.notes.extend(hazards.map(|misuse| Notice::Hazard(misuse.into())));
    cause::assign(entries.iter_mut().map(|(finding, _)| finding));
    for ((finding, _), number) in entries.iter_mut().zip(1..) {
        finding.id = format!("F{number}");
    }
    suppressed
}

/// Stores the candidates, and the entries whose verdict is at least `least`. The proven entries get the first labels.
pub(super) fn store_entries(hunter: &HuntState<'_>, entries: &mut [FindingWithRun], least: Verdict) {
    let (archive, ledger, stage) = (hunter.archive, &hunter.ledger, &hunter.runner.stage);
    let (program, input) = (archive.input.program, archive.input.hash());
    let stored: Result<(), StoreError> = archive.store.together(|| {
        archive.store.save_used_input(archive.input, stage.asked_variables())?;
        for claim in ledger.races.iter().filter(|claim| claim.is_reportable()) {
            archive.store.save_suspicion(&claim.about.candidate, program, input)?;
        }
        for claim in ledger.cycles.iter().filter(|claim| claim.is_reportable()) {
            archive.store.save_cycle(&claim.about.cycle, program, input)?;
        }
        let mut wanted = Vec::from_iter(entries.iter_mut().filter(|(finding, _)| finding.verdict >= least));
        wanted.sort_by_key(|(finding, _)| finding.verdict == Verdict::Suspected);
        archive.save_results(stage, &[], wanted)
    });
    hunter.notes.ok_or_record(stored);
    (hunter.collector).on_findings_proven(entries.iter().map(|(finding, _)| finding), &hunter.progress);
}

/// Merges the stored findings for the same program and input into `all`. If a stored verdict is stronger, it is kept.
pub(super) fn merge_stored_findings(
    hunter: &mut HuntState<'_>,
    all: &mut Vec<Finding>,
    mut suppressed: SuppressedRaces,
) {
    let has_oracle = !hunter.options.oracle.is_empty() || hunter.runner.stage.harness.is_some();
    let (mut stored, mut unasked) = (hunter.archive.stored_findings(), 0);
    // Without its oracle, a harmful race is only real, and nothing is left of other findings.
    stored.retain_mut(|known| {
        if has_oracle || known.harm.as_ref().is_none_or(|harm| harm.kind != HarmKind::Check) {
            return true;
        }
        unasked += 1;
        (known.verdict, known.harm, known.orders, known.story) = (Verdict::Real, None, Vec::new(), None);
        known.kind == FindingKind::DataRace
    });
    hunter
        .notes
        .extend((unasked > 0).then_some(Notice::StoredOracleFindings(unasked)));
    // A hunt that was stopped while it minimised a failure has blamed other statements for it, or none.
    let failure = |finding: &Finding| {
        let is_order = matches!(
            finding.kind,
            FindingKind::OrderViolation | FindingKind::AtomicityViolation
        );
        Some((
            finding.origin.as_ref().filter(|_| is_order)?.failure.clone()?,
            finding.verdict,
        ))
    };
    let failures = Vec::from_iter(all.iter().filter(|finding| finding.story.is_some()).filter_map(failure));
    for known in stored {
        match all.iter_mut().find(|finding| finding.fingerprint == known.fingerprint) {
            Some(now) if known.verdict > now.verdict => {
                let most = std::cmp::max_by_key(&*now, &known, |finding| finding.tries).clone();
                *now = Finding {
                    tries: most.tries,
                    hits: most.hits,
                    directed_tries: most.directed_tries,
                    directed_hits: most.directed_hits,
                    ..known
                };
            }
            Some(_) => {}
            None if suppressed.record_if_suppressed(hunter, &known) => {}
            None if failure(&known).is_some_and(|earlier| failures.contains(&earlier)) => {}
            None => all.push(known),
        }
    }
    all.retain(|finding| !suppressed.attribute_failure(hunter, finding));
    bad_end::leave_out_laid(all, |finding| finding);
}
