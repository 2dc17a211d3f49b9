//! Finds the further bugs behind a race in shared code.
//!
//! A candidate is a pair of statements. If those are in a container or a helper, one candidate stands for the races of all its callers, and
//! its proof shows only one. A few more directed runs list the other callers whose threads can be paused at both accesses.

use super::archive::FindingWithRun;
use super::hunter::HuntState;
use super::suppressed_races;
use crate::findings::describe::Names;
use crate::predict::candidate::Candidate;
use deadheat_confirm::Case;
use deadheat_confirm::limits::MAX_EXAMINED_ITEMS_PER_KIND;
use deadheat_model::Verdict;
use deadheat_planner::RunBudget;
use deadheat_report::cause::{self, Origin, Sources};
use deadheat_report::{Finding, Trouble};
use std::cmp::Reverse;
use std::collections::HashMap;

/// The number of runs that look for other callers of one racing statement, shared by its pairs. One may crash before it reaches them.
const RUNS_PER_STATEMENT: usize = 4;
/// The minimum number of runs that look for other callers of racing code, which are made however long a run takes.
const MIN_CALLER_SEARCH_RUNS: u32 = 2;

/// Finds further races at the statements of the proven and the suppressed races, reached through other callers.
pub(super) fn races_of_other_callers(
    hunter: &HuntState<'_>,
    entries: &[FindingWithRun],
    allowance: RunBudget,
) -> Vec<FindingWithRun> {
    if !hunter.should_explain_races(allowance) {
        return Vec::new();
    }
    let (mut names, mut further) = (Names::new(&hunter.phase.sites), Vec::new());
    let listed = hunter.ledger.races.iter().filter(|claim| claim.is_reportable());
    let candidates = listed.map(|claim| &claim.about.candidate);
    let mut sources = Sources::default();
    let mut located = |mut race: Finding| {
        race.origin = Some(Origin::of(&race, None, &mut sources));
        race
    };
    let mut suppressed = suppressed_races::suppressed_candidates(hunter);
    suppressed.retain(|candidate| candidate.precise);
    let proven = entries
        .iter()
        .map(|(f, _)| f)
        .filter(|f| f.verdict > Verdict::Suspected && !f.accesses.is_empty());
    let predicted = suppressed
        .iter()
        .map(|c| names.build_race_finding(c, &Case::new(c.targets.clone())));
    let mut known: Vec<Finding> = proven.cloned().chain(predicted).map(&mut located).collect();
    // The pairs that meet most reliably, and do not end the run, come first.
    known.sort_by_key(|race| {
        (
            race.harm.is_some(),
            Reverse(100 * race.directed_hits / race.directed_tries.max(1)),
        )
    });
    let by_fingerprint: HashMap<String, &Candidate> = candidates
        .filter(|candidate| !hunter.proofs.is_explained_elsewhere(candidate))
        .chain(suppressed.iter().copied())
        .map(|c| (c.fingerprint(), c))
        .collect();
    let shared = known.iter().filter(|race| race.is_in_shared_code());
    let runs = candidate_for_each_run(
        shared.filter_map(|race| Some((&race.origin.as_ref()?.key, *by_fingerprint.get(&race.fingerprint)?))),
    );
    for (number, candidate) in (0..).zip(runs) {
        if hunter.runner.must_stop()
            || number >= MIN_CALLER_SEARCH_RUNS && !allowance.affords_runs(2 * (number as usize + 1))
        {
            break;
        }
        let (shown, meetings) = match hunter
            .runner
            .judge()
            .prove_each_race_occurrence(&candidate.targets, number)
        {
            Ok(Some(proven)) => proven,
            Ok(None) => continue,
            Err(error) => {
                hunter.notes.record_error(Trouble::from_error(error));
                break;
            }
        };
        let mut case = Case::new(candidate.targets.clone());
        (case.shown, case.tries, case.hits) = (Some(shown), 1, 1);
        for meeting in meetings {
            case.shown.iter_mut().for_each(|shown| shown.meeting = Some(meeting));
            let mut race = located(names.build_race_finding(candidate, &case));
            if !known.iter().any(|other| cause::has_same_origin(other, &race)) {
                let key = race.origin.as_ref().map_or("", |origin| &origin.key);
                race.fingerprint = cause::corrected(&race.fingerprint, key);
                further.push((
                    race.clone(),
                    case.shown
                        .as_ref()
                        .map(|shown| hunter.archive.execution_of_proof(shown)),
                ));
                known.push(race);
            }
        }
    }
    further
}

/// Chooses the race candidate for each run: round-robin over the statements that races are attributed to, and over the pairs of each.
fn candidate_for_each_run<'k, 'c>(races: impl Iterator<Item = (&'k String, &'c Candidate)>) -> Vec<&'c Candidate> {
    let mut origins: Vec<(&String, Vec<&Candidate>)> = Vec::new();
    for (key, candidate) in races {
        match origins.iter_mut().find(|(known, _)| *known == key) {
            Some((_, pairs)) => pairs.push(candidate),
            None => origins.push((key, vec![candidate])),
        }
    }
    let round = |number: usize| origins.iter().map(move |(_, pairs)| pairs[number % pairs.len()]);
    (0..RUNS_PER_STATEMENT)
        .flat_map(round)
        .take(MAX_EXAMINED_ITEMS_PER_KIND)
        .collect()
}
