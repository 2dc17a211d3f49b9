//! Ranks the predicted races, lock cycles and warnings, and makes their directed runs.

use super::claim::Race;
use super::hunter::Hunter;
use super::predictions::{add_cycles, add_races, add_warnings, new_case};
use super::publish;
use super::ranking::{Group, Ranking};
use super::searchable::library_may_order;
use deadheat_confirm::candidate::{Rules, Settled};
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Account, Case, RunError};
use deadheat_model::Verdict;
use deadheat_planner::price::SECOND;
use deadheat_planner::{Allowance, Batch, Cost, Item, Observation, RunEnd};
use std::time::Instant;

/// Under the default budget, this many lock-ordered pairs get tries that are not charged to the test. One race can give hundreds.
const MAX_FREE_PAIRS: usize = 16;

/// Under the default budget, the cost limit of the runs that look for failures caused by one proven race.
const MAX_EXPLAINING: Cost = SECOND / 2;

/// Ranks the claims again if the predictions have changed. Races that a hand-off orders are included if `hand_offs` gives a work limit for
/// them. `proven` is the work limit for the runs that explain a proven race.
pub(super) fn rank(hunter: &mut Hunter<'_>, hand_offs: Option<Allowance>, has_warnings: bool, proven: Allowance) {
    let (phase, has_hand_offs) = (&hunter.phase, hand_offs.is_some());
    let (races, cycles) = (phase.candidates.revision(), phase.cycle_revision);
    let revision = (races, cycles, has_hand_offs, has_warnings, proven.is_least());
    if std::mem::replace(&mut hunter.proofs.ranked, revision) == revision {
        return;
    }
    add_races(hunter, has_hand_offs);
    add_cycles(hunter, has_hand_offs);
    if has_warnings {
        add_warnings(hunter);
    }
    let (options, ledger) = (hunter.options, &hunter.ledger);
    let is_due = |race: &Race| has_hand_offs || !race.candidate.is_ordered;
    let known = (&*options.earlier, &*hunter.phase.sites);
    let mut ranking = Ranking::new(ledger, known, options.runs.is_some(), is_due);
    let race = |index: &usize| &ledger.races[*index].about;
    let ordered = ranking.races.iter().filter(|index| race(index).candidate.is_ordered);
    let runs = ordered.count() * hunter.runner.rules.tries as usize;
    if !hand_offs.is_some_and(|allowance| allowance.affords(runs)) {
        ranking.leave_out_hand_offs(ledger);
    }
    ranking.watch_tried(ledger);
    // An attempt that fails is no proof. Where two runs for each candidate would cost more than a suite's price, the share pays.
    let are_tries_free = hunter.runner.share.is_none() || !proven.is_least();
    let had_tries = |race: &Race| hunter.proofs.has_tried_library_pairs && library_may_order(hunter, &race.candidate);
    let (unordered, mut others): (Vec<_>, Vec<_>) = ranking.tried().partition(|index| race(index).candidate.precise);
    others.retain(|index| are_tries_free && race(index).is_of_first_run && !had_tries(race(index)));
    // Nothing is known to order the pairs beside a prebuilt library, and no other run can show that they race.
    let beside_library =
        Vec::from_iter(others.extract_if(.., |index| library_may_order(hunter, &race(index).candidate)));
    others.truncate(hunter.runner.share.map_or(usize::MAX, |_| MAX_FREE_PAIRS));
    ranking.urgent = [unordered, beside_library, others].into_iter().flatten().collect();

    for &index in &ranking.races {
        // The baseline runs may have come since the case was made.
        let Race { candidate, case, .. } = &hunter.ledger.races[index].about;
        let renewed = (case.tries == 0 && case.unseen.is_empty()).then(|| new_case(hunter, candidate));
        let case = &mut hunter.ledger.races[index].about.case;
        renewed.into_iter().for_each(|renewed| *case = renewed);
        case.suspicious = ranking.suspicious.clone();
    }
    let warnings = hunter.ledger.warnings.iter_mut();
    warnings.for_each(|claim| claim.about.case.suspicious = ranking.suspicious.clone());
    hunter.ranking = ranking;
    resolve_known(hunter);
    let per_object = match hunter.explains_races(proven) {
        true => proven.races_per_object(),
        false => 0,
    };
    for index in hunter.ranking.surplus(&hunter.ledger, per_object) {
        hunter.ledger.races[index].about.case.settled = Some(Settled::Proven);
    }
}

/// Resolves the proven races that another test has explained. They get no further tries and no short trace.
fn resolve_known(hunter: &mut Hunter<'_>) {
    for &index in &hunter.ranking.races {
        let Race { candidate, case, .. } = &mut hunter.ledger.races[index].about;
        if case.shown.is_some() && case.harm.is_none() && hunter.proofs.is_known(candidate) {
            case.settled = Some(Settled::Proven);
        }
    }
}

/// Links each candidate that a prebuilt library may order to a proven race that it [may follow from](Case::may_follow). A race on the same
/// object is preferred.
fn link_to_proven(hunter: &mut Hunter<'_>) {
    let (ranking, race) = (&hunter.ranking, |index: usize| &hunter.ledger.races[index].about);
    let proven = Vec::from_iter(ranking.races.iter().copied().filter(|index| race(*index).case.met > 0));
    let is_due =
        |index: &usize| hunter.phase.sites.unordered_proves() && library_may_order(hunter, &race(*index).candidate);
    let link = |index: usize| {
        let other = proven
            .iter()
            .min_by_key(|other| !ranking.have_same_object(**other, index));
        (index, other.map(|other| race(*other).case.targets.clone()))
    };
    for (index, targets) in Vec::from_iter(ranking.races.iter().copied().filter(is_due).map(link)) {
        hunter.ledger.races[index].about.case.may_follow = targets;
    }
}

/// Copies of the confirmation states (cases) of a group of candidates, which a worker thread updates.
enum Cases {
    Cycle(Box<CycleCase>),
    Pairs(Vec<Case>),
}

impl Cases {
    fn of(hunter: &Hunter<'_>, group: &Group) -> Cases {
        let ledger = &hunter.ledger;
        match group {
            Group::Cycle(index) => Cases::Cycle(ledger.cycles[*index].about.case.clone().into()),
            Group::Races(members) => Cases::Pairs(
                members
                    .iter()
                    .map(|index| ledger.races[*index].about.case.clone())
                    .collect(),
            ),
            Group::Warnings(members) => Cases::Pairs(
                members
                    .iter()
                    .map(|index| ledger.warnings[*index].about.case.clone())
                    .collect(),
            ),
        }
    }

    fn put_back(self, hunter: &mut Hunter<'_>, group: &Group) {
        let ledger = &mut hunter.ledger;
        match (group, self) {
            (Group::Cycle(index), Cases::Cycle(case)) => ledger.cycles[*index].about.case = *case,
            (Group::Races(members), Cases::Pairs(cases)) => {
                (members.iter().zip(cases)).for_each(|(index, case)| ledger.races[*index].about.case = case)
            }
            (Group::Warnings(members), Cases::Pairs(cases)) => {
                (members.iter().zip(cases)).for_each(|(index, case)| ledger.warnings[*index].about.case = case)
            }
            _ => {}
        }
    }

    fn has_proof(&self) -> bool {
        match self {
            Cases::Cycle(case) => case.shown.is_some(),
            Cases::Pairs(cases) => cases.iter().any(|case| case.shown.is_some()),
        }
    }

    /// Makes directed runs until the cases have had `until` tries.
    fn advance(&mut self, judge: Judge<'_>, until: u32, stop: &dyn Fn() -> bool) -> Result<(), RunError> {
        // The limit may have fallen since the last round.
        let resolved = |tries: u32| (tries >= judge.rules.tries).then_some(Settled::Tried);
        match self {
            Cases::Cycle(case) => {
                judge.advance_cycle(case, until, stop)?;
                case.settled = case.settled.or(resolved(case.tries));
            }
            Cases::Pairs(cases) => {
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

/// Makes the directed runs of a batch, and stores what they showed. Returns their costs, unless the hunt must stop.
pub(super) fn direct(hunter: &mut Hunter<'_>, batch: &Batch) -> Vec<Observation> {
    link_to_proven(hunter);
    let (open, judge) = (hunter.ranking.open_groups(&hunter.ledger), hunter.runner.judge());
    let is_known = |index: &usize| hunter.proofs.is_known(&hunter.ledger.races[*index].about.candidate);
    let job = |item: &Item| {
        let Item::Try { group, until, tries } = *item else {
            return None;
        };
        let group = open.get(group)?;
        // Another test has looked for the failures of these races, so their proof is all that is needed.
        let is_explained = matches!(group, Group::Races(members) if members.iter().all(is_known));
        let rules = Rules {
            tries: tries.max,
            tries_if_proven: if is_explained { 0 } else { tries.if_proven },
            both_orders: tries.both_orders && !is_explained,
            ..judge.rules.clone()
        };
        Some((group, Cases::of(hunter, group), until, rules))
    };
    let (jobs, stop) = (batch.items.iter().filter_map(job).collect(), hunter.runner.stopper());
    let is_bounded = hunter.runner.share.is_some() && hunter.options.fails_on <= Verdict::Real;
    let done = (judge.executor).map(
        hunter.options.jobs,
        jobs,
        &stop,
        |executor, (group, mut cases, until, rules)| {
            let (account, begun) = (Account::with_limit(batch.limit), Instant::now());
            let judge = Judge {
                executor: executor.charging(&account),
                rules: &rules,
                ..judge
            };
            let may_end = is_bounded && cases.has_proof();
            let is_spent = || may_end && account.spent() > MAX_EXPLAINING;
            let result = cases.advance(judge, until, &|| stop() || is_spent());
            if let Cases::Pairs(cases) = &mut cases
                && is_spent()
            {
                let proven = cases.iter_mut().filter(|case| case.shown.is_some());
                proven.for_each(|case| case.settled = case.settled.or(Some(Settled::Tried)));
            }
            (group, cases, result, account.spent(), begun.elapsed())
        },
    );
    drop(stop);
    let mut results = Vec::new();
    for (group, cases, result, cost, time) in done {
        let has_proof = batch.is_proof && cases.has_proof();
        if batch.is_proof && !has_proof {
            hunter.times.failed_tries += time;
        }
        cases.put_back(hunter, group);
        let mut observation = Observation {
            cost: if has_proof { 0 } else { cost },
            ..Observation::default()
        };
        match result {
            Err(RunError::Cut(_)) => observation.run.end = RunEnd::Cut,
            result => hunter.notes.or_default(result),
        }
        let entries = publish::announce(hunter, group.members());
        publish::save(hunter, &group.members(), entries);
        results.extend((!hunter.runner.must_stop()).then_some(observation));
    }
    resolve_known(hunter);
    results
}
