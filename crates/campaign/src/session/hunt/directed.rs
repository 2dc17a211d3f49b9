//! Ranks the predicted races, lock cycles and static warnings, and makes their directed runs, which pause threads at their statements.

use super::claim::PossibleRace;
use super::hunter::HuntState;
use super::predictions::{add_lock_cycles, add_predicted_races, add_static_warnings, new_proof_state};
use super::publish;
use super::ranking::{BugGroup, CandidateRanking};
use super::searchable::may_library_order_race;
use deadheat_confirm::candidate::{Rules, Settled};
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Account, Case, RunError};
use deadheat_model::Verdict;
use deadheat_planner::price::COST_PER_SEC;
use deadheat_planner::{Cost, ItemResult, RunBudget, RunEnd, WorkBatch, WorkItem};
use std::time::Instant;

/// Under the default budget, at most this many lock-ordered race candidates get runs that are not charged. One race can give hundreds.
const MAX_UNBUDGETED_RACE_PAIRS: usize = 16;

/// Under the default budget, the cost limit of the runs that look for failures caused by one proven race.
const MAX_FAILURE_SEARCH_COST: Cost = COST_PER_SEC / 2;

/// Ranks the possible bugs again if the predictions have changed. Races that are ordered by a value passed under a lock are included if
/// `hand_offs` gives a work limit for them. `proven` is the work limit for the runs that explain a proven race.
pub(super) fn rank_candidates(
    hunter: &mut HuntState<'_>,
    hand_offs: Option<RunBudget>,
    has_warnings: bool,
    proven: RunBudget,
) {
    let (phase, has_hand_offs) = (&hunter.phase, hand_offs.is_some());
    let (races, cycles) = (phase.candidates.revision(), phase.cycle_revision);
    let revision = (races, cycles, has_hand_offs, has_warnings, proven.is_one_run());
    if std::mem::replace(&mut hunter.proofs.ranked, revision) == revision {
        return;
    }
    add_predicted_races(hunter, has_hand_offs);
    add_lock_cycles(hunter, has_hand_offs);
    if has_warnings {
        add_static_warnings(hunter);
    }
    let (options, ledger) = (hunter.options, &hunter.ledger);
    let is_due = |race: &PossibleRace| has_hand_offs || !race.candidate.is_ordered;
    let known = (&*options.earlier, &*hunter.phase.sites);
    let mut ranking = CandidateRanking::new(ledger, known, options.runs.is_some(), is_due);
    let race = |index: &usize| &ledger.races[*index].about;
    let ordered = ranking.races.iter().filter(|index| race(index).candidate.is_ordered);
    let runs = ordered.count() * hunter.runner.rules.tries as usize;
    if !hand_offs.is_some_and(|allowance| allowance.affords_runs(runs)) {
        ranking.exclude_hand_off_races(ledger);
    }
    ranking.update_watched_sites(ledger);
    // An attempt that fails is no proof. Where two runs for each candidate would cost more than a suite's price, the share pays.
    let are_tries_free = hunter.runner.share.is_none() || !proven.is_one_run();
    let had_tries =
        |race: &PossibleRace| hunter.proofs.has_tried_library_pairs && may_library_order_race(hunter, &race.candidate);
    let (unordered, mut others): (Vec<_>, Vec<_>) =
        ranking.races_to_try().partition(|index| race(index).candidate.precise);
    others.retain(|index| are_tries_free && race(index).is_of_first_run && !had_tries(race(index)));
    // Nothing is known to order the pairs beside a prebuilt library, and no other run can show that they race.
    let beside_library =
        Vec::from_iter(others.extract_if(.., |index| may_library_order_race(hunter, &race(index).candidate)));
    others.truncate(hunter.runner.share.map_or(usize::MAX, |_| MAX_UNBUDGETED_RACE_PAIRS));
    ranking.urgent = [unordered, beside_library, others].into_iter().flatten().collect();

    for &index in &ranking.races {
        // The baseline runs may have come since the case was made.
        let PossibleRace { candidate, case, .. } = &hunter.ledger.races[index].about;
        let renewed = (case.tries == 0 && case.unseen.is_empty()).then(|| new_proof_state(hunter, candidate));
        let case = &mut hunter.ledger.races[index].about.case;
        renewed.into_iter().for_each(|renewed| *case = renewed);
        case.suspicious = ranking.watched_sites.clone();
    }
    let warnings = hunter.ledger.warnings.iter_mut();
    warnings.for_each(|claim| claim.about.case.suspicious = ranking.watched_sites.clone());
    hunter.ranking = ranking;
    resolve_explained_races(hunter);
    let per_object = match hunter.should_explain_races(proven) {
        true => proven.races_per_object(),
        false => 0,
    };
    for index in hunter.ranking.races_over_object_limit(&hunter.ledger, per_object) {
        hunter.ledger.races[index].about.case.settled = Some(Settled::Proven);
    }
}

/// Marks as resolved the proven races that another test has already explained. They get no further runs and no minimised trace.
fn resolve_explained_races(hunter: &mut HuntState<'_>) {
    for &index in &hunter.ranking.races {
        let PossibleRace { candidate, case, .. } = &mut hunter.ledger.races[index].about;
        if case.shown.is_some() && case.harm.is_none() && hunter.proofs.is_explained_elsewhere(candidate) {
            case.settled = Some(Settled::Proven);
        }
    }
}

/// Links each candidate that a prebuilt library may order to a proven race that it [may follow from](Case::may_follow). A race on the same
/// object is preferred.
fn link_to_proven_races(hunter: &mut HuntState<'_>) {
    let (ranking, race) = (&hunter.ranking, |index: usize| &hunter.ledger.races[index].about);
    let proven = Vec::from_iter(ranking.races.iter().copied().filter(|index| race(*index).case.met > 0));
    let is_due = |index: &usize| {
        hunter.phase.sites.unordered_proves() && may_library_order_race(hunter, &race(*index).candidate)
    };
    let link = |index: usize| {
        let other = proven
            .iter()
            .min_by_key(|other| !ranking.races_share_object(**other, index));
        (index, other.map(|other| race(*other).case.targets.clone()))
    };
    for (index, targets) in Vec::from_iter(ranking.races.iter().copied().filter(is_due).map(link)) {
        hunter.ledger.races[index].about.case.may_follow = targets;
    }
}

/// Copies of the confirmation states (cases) of a group of candidates, which a worker thread updates.
enum GroupProofStates {
    Cycle(Box<CycleCase>),
    Pairs(Vec<Case>),
}

impl GroupProofStates {
    fn copy_from_ledger(hunter: &HuntState<'_>, group: &BugGroup) -> GroupProofStates {
        let ledger = &hunter.ledger;
        match group {
            BugGroup::Cycle(index) => GroupProofStates::Cycle(ledger.cycles[*index].about.case.clone().into()),
            BugGroup::Races(members) => GroupProofStates::Pairs(
                members
                    .iter()
                    .map(|index| ledger.races[*index].about.case.clone())
                    .collect(),
            ),
            BugGroup::Warnings(members) => GroupProofStates::Pairs(
                members
                    .iter()
                    .map(|index| ledger.warnings[*index].about.case.clone())
                    .collect(),
            ),
        }
    }

    fn write_to_ledger(self, hunter: &mut HuntState<'_>, group: &BugGroup) {
        let ledger = &mut hunter.ledger;
        match (group, self) {
            (BugGroup::Cycle(index), GroupProofStates::Cycle(case)) => ledger.cycles[*index].about.case = *case,
            (BugGroup::Races(members), GroupProofStates::Pairs(cases)) => {
                (members.iter().zip(cases)).for_each(|(index, case)| ledger.races[*index].about.case = case)
            }
            (BugGroup::Warnings(members), GroupProofStates::Pairs(cases)) => {
                (members.iter().zip(cases)).for_each(|(index, case)| ledger.warnings[*index].about.case = case)
            }
            _ => {}
        }
    }

    fn has_proof(&self) -> bool {
        match self {
            GroupProofStates::Cycle(case) => case.shown.is_some(),
            GroupProofStates::Pairs(cases) => cases.iter().any(|case| case.shown.is_some()),
        }
    }

    /// Makes runs that pause threads at the candidates' statements, until each candidate has had `until` attempts.
    fn make_directed_runs(&mut self, judge: Judge<'_>, until: u32, stop: &dyn Fn() -> bool) -> Result<(), RunError> {
        // The limit may have fallen since the last round.
        let resolved = |tries: u32| (tries >= judge.rules.tries).then_some(Settled::Tried);
        match self {
            GroupProofStates::Cycle(case) => {
                judge.advance_cycle(case, until, stop)?;
                case.settled = case.settled.or(resolved(case.tries));
            }
            GroupProofStates::Pairs(cases) => {
                match cases.as_mut_slice() {
                    [case] => judge.advance(case, until, stop)?,
                    several => judge.advance_together(&mut Vec::from_iter(several), until, stop)?,
                }
                (cases.iter_mut()).for_each(|case| case.settled = case.settled.or(resolved(case.tries)));
            }
        }
        Ok(())
    }
}

/// Makes a batch's runs that pause threads at candidates, and stores what they showed. Returns their costs, unless the hunt must stop.
pub(super) fn run_directed_batch(hunter: &mut HuntState<'_>, batch: &WorkBatch) -> Vec<ItemResult> {
    link_to_proven_races(hunter);
    let (open, judge) = (
        hunter.ranking.groups_needing_runs(&hunter.ledger),
        hunter.runner.judge(),
    );
    let is_known = |index: &usize| {
        hunter
            .proofs
            .is_explained_elsewhere(&hunter.ledger.races[*index].about.candidate)
    };
    let job = |item: &WorkItem| {
        let WorkItem::Try { group, until, tries } = *item else {
            return None;
        };
        let group = open.get(group)?;
        // Another test has looked for the failures of these races, so their proof is all that is needed.
        let is_explained = matches!(group, BugGroup::Races(members) if members.iter().all(is_known));
        let rules = Rules {
            tries: tries.max,
            tries_if_proven: if is_explained { 0 } else { tries.if_proven },
            both_orders: tries.both_orders && !is_explained,
            ..judge.rules.clone()
        };
        Some((group, GroupProofStates::copy_from_ledger(hunter, group), until, rules))
    };
    let (jobs, stop) = (
        batch.items.iter().filter_map(job).collect(),
        hunter.runner.stop_checker(),
    );
    let is_bounded = hunter.runner.share.is_some() && hunter.options.fails_on <= Verdict::Real;
    let done = (judge.executor).map(
        hunter.options.jobs,
        jobs,
        &stop,
        |executor, (group, mut cases, until, rules)| {
            let (account, begun) = (Account::with_first_run_limit(batch.limit), Instant::now());
            let judge = Judge {
                executor: executor.with_cost_account(&account),
                rules: &rules,
                ..judge
            };
            let may_end = is_bounded && cases.has_proof();
            let is_spent = || may_end && account.total_cost() > MAX_FAILURE_SEARCH_COST;
            let result = cases.make_directed_runs(judge, until, &|| stop() || is_spent());
            if let GroupProofStates::Pairs(cases) = &mut cases
                && is_spent()
            {
                let proven = cases.iter_mut().filter(|case| case.shown.is_some());
                proven.for_each(|case| case.settled = case.settled.or(Some(Settled::Tried)));
            }
            (group, cases, result, account.total_cost(), begun.elapsed())
        },
    );
    drop(stop);
    let mut results = Vec::new();
    for (group, cases, result, cost, time) in done {
        let has_proof = batch.is_proof && cases.has_proof();
        if batch.is_proof && !has_proof {
            hunter.times.failed_tries += time;
        }
        cases.write_to_ledger(hunter, group);
        let mut observation = ItemResult {
            cost: if has_proof { 0 } else { cost },
            ..ItemResult::default()
        };
        match result {
            Err(RunError::Cut(_)) => observation.run.end = RunEnd::Cut,
            result => hunter.notes.ok_or_record(result),
        }
        let entries = publish::report_proven(hunter, group.bug_ids());
        publish::store_findings(hunter, &group.bug_ids(), entries);
        results.extend((!hunter.runner.must_stop()).then_some(observation));
    }
    resolve_explained_races(hunter);
    results
}
