//! Decides whether a check that failed after a thread was delayed for long (a stall) is a timing assumption of the test, or a bug.
//!
//! As soon as such a failure is seen, its run is reduced to the shortest stall, and random schedules with stalls limited look for it
//! again. If either shows it without a long stall, it is a bug. It is one too if the program [tolerates the
//! stall](Minimiser::is_assumption) everywhere but in a gap. After an assumption, the hunt goes on as if those runs had passed.

use super::claim::{Claim, ClaimId, Excuse, Reported, Seen, State};
use super::hunter::{Flow, Hunter};
use super::prove::prove;
use super::{baseline_runs, batch, publish, searchable};
use crate::search::edge_codes::is_harness;
use crate::search::summary;
use deadheat_confirm::limits::MINIMISING_RUNS;
use deadheat_confirm::log::{MAX_EXAMPLES, Staleness};
use deadheat_confirm::minimise::Minimiser;
use deadheat_confirm::sign::Sign;
use deadheat_confirm::{Case, Outcome, ProvenFailure, RunError, failed_checks};
use deadheat_planner::{Allowance, Batch, Context, Cost, RandomSearch, RunSummary, SAMPLE, Scope};

/// The ledger indices of the failures after a stall (a long delay of a thread) that have untried example runs and satisfy `test`.
fn with_examples(hunter: &Hunter<'_>, test: impl Fn(&Claim<Seen>) -> bool) -> Vec<usize> {
    let is_due = |claim: &Claim<Seen>| {
        let sighting = &claim.about.sighting;
        matches!(sighting.sign, Sign::Stall(..)) && !sighting.examples.is_empty() && test(claim)
    };
    let signs = &hunter.ledger.signs;
    Vec::from_iter((0..signs.len()).filter(|index| is_due(&signs[*index])))
}

/// The run budget for examining a failure after a stall, given the `cost` of a run and the usual budget `most`. Hundreds of a suite's tests
/// may make the same timing assumption, so each of the two steps gets half of the test's budget share.
fn allowance(hunter: &Hunter<'_>, cost: Cost, most: Allowance) -> Allowance {
    let Some(share) = hunter.runner.share else { return most };
    let runs = [Allowance::of(share / 2, cost), Allowance::usual(cost), most].map(Allowance::runs);
    Allowance::Limited(runs.into_iter().fold(u32::MAX, u32::min))
}

/// Examines new failures that followed a stall (a long delay of a thread). The test's budget share pays, unless one is a bug.
pub(super) fn examine(hunter: &mut Hunter<'_>) -> Flow {
    hunter.as_proof(|hunter| {
        loop {
            hunter.record();
            let new = with_examples(hunter, |claim| claim.about.sighting.is_sought && claim.about.tries == 0);
            if new.is_empty() || hunter.runner.endless.is_some() {
                return Ok(());
            }
            let before = hunter.runner.stage.total.spent();
            baseline_runs::ensure(hunter, false)?;
            hunter.go_on(false, "minimising")?;
            // A failure in the beginning of a long run is sought there.
            let (scope, first) = match hunter.searches.planner.first() {
                (Scope::Beginning, first) => (Scope::Beginning, first.clone()),
                _ => (Scope::Whole, summary::of(&hunter.runner.baseline.run)),
            };
            let cost = first.counts.plain_cost();
            let mut runs = allowance(hunter, cost, hunter.settings.allowance(cost));
            new.iter().try_for_each(|index| shorten(hunter, *index, runs))?;
            if new
                .iter()
                .any(|index| hunter.ledger.signs[*index].state() == State::Open)
            {
                // With a price, a sample decides. The test's share pays for any further search, which repeats each stall too.
                if hunter.purse.left().is_some() {
                    runs = Allowance::Limited(runs.runs().min(SAMPLE));
                }
                search_without_stalls(hunter, scope, &first, runs)?;
            }
            hunter.go_on(false, "minimising")?;
            new.iter().for_each(|index| decide(hunter, *index));
            prove(hunter)?;
            if !hunter.ledger.fails_test() {
                hunter.purse.pay(hunter.runner.stage.total.spent() - before);
            }
        }
    })
}

/// At the end of a hunt, examines the runs that failed after a stall (a long delay of a thread) and were not examined yet.
pub(super) fn conclude(hunter: &mut Hunter<'_>, most: Allowance) -> Result<(), RunError> {
    let is_undecided = |claim: &Claim<Seen>| {
        let is_assumption = claim.state() == State::Proven && claim.about.reported == Reported::Assumption;
        is_assumption || matches!(claim.state(), State::Open | State::Excused(Excuse::LongStall))
    };
    for index in with_examples(hunter, is_undecided) {
        // The runs of an explanation fail in all sorts of ways, and are no reason for a search.
        let claim = &hunter.ledger.signs[index];
        let is_searched = claim.state() != State::Open || !claim.about.sighting.is_sought;
        shorten(hunter, index, most)?;
        if is_searched {
            decide(hunter, index);
        }
    }
    Ok(())
}

/// Attributes each timing assumption whose failure is a known bug to that bug's claim, and merges assumptions about the same check.
pub(super) fn link_to_bugs(hunter: &mut Hunter<'_>) {
    for index in 0..hunter.ledger.signs.len() {
        let seen = &hunter.ledger.signs[index].about;
        let example = seen.example().filter(|_| seen.reported == Reported::Assumption);
        if let Some(cause) = example.and_then(|example| hunter.ledger.cause_of(index, example, Staleness::Weaker)) {
            hunter.ledger.signs[index].decided = Some(State::CausedBy(cause));
        }
    }
    // Several ends can follow one failed check. The first that is no crash stands for them.
    let check = |(index, claim): (usize, &Claim<Seen>)| {
        let is_assumption = claim.about.reported == Reported::Assumption && claim.state() == State::Proven;
        let failure = claim.about.failure.as_ref().filter(|_| is_assumption)?;
        let is_crash = matches!(failure.outcome, Outcome::Signal { .. } | Outcome::Abort);
        Some((
            failed_checks::announced(&failure.proof.run).into_iter().next()?,
            is_crash,
            index,
        ))
    };
    let mut checks = Vec::from_iter(hunter.ledger.signs.iter().enumerate().filter_map(check));
    checks.sort();
    for ends in checks.chunk_by(|a, b| a.0 == b.0) {
        for (.., index) in &ends[1..] {
            hunter.ledger.signs[*index].decided = Some(State::CausedBy(ClaimId::Sign(ends[0].2)));
        }
    }
    link_unproven_ends(hunter);
}

/// Attributes unproven failures to the timing assumption whose failed check they follow. A jump out of a worker need not repeat.
fn link_unproven_ends(hunter: &mut Hunter<'_>) {
    let signs = &mut hunter.ledger.signs;
    let check = |claim: &Claim<Seen>| failed_checks::announced(&claim.about.example()?.run).into_iter().next();
    for index in 0..signs.len() {
        let own = (signs[index].state() == State::Unproven)
            .then(|| check(&signs[index]))
            .flatten();
        let is_cause = |claim: &Claim<Seen>| {
            let is_assumption = claim.about.reported == Reported::Assumption && claim.state() == State::Proven;
            is_assumption && own.is_some() && check(claim) == own
        };
        if let Some(cause) = signs.iter().position(is_cause) {
            signs[index].decided = Some(State::CausedBy(ClaimId::Sign(cause)));
        }
    }
}

/// Classifies the races whose proof runs failed a check after a long stall of a thread. A race is attributed to that timing assumption if
/// it occurs after the check's message, and no run with short stalls shows it.
pub(super) fn examine_races(hunter: &mut Hunter<'_>) -> Result<(), RunError> {
    for index in 0..hunter.ledger.races.len() {
        let claim = &hunter.ledger.races[index];
        let Some(proof) = claim.about.doubtful_proof().filter(|_| claim.is_listed()) else {
            continue;
        };
        let is_assumption =
            |claim: &Claim<Seen>| claim.about.reported == Reported::Assumption && claim.about.failure.is_some();
        let (judge, mut until_race) = (hunter.runner.judge(), proof.plan.clone());
        until_race.extension.second.ends_after = 1;
        let mut cause = hunter.ledger.signs.iter().position(is_assumption);
        let mut case = Case::new(claim.about.candidate.targets.clone());
        if cause.is_some() && failed_checks::has_message(&judge.executor.run(&until_race)?) {
            let limit = judge.stall_limit(&proof.run);
            judge.prove_in_tries(&mut case, SAMPLE, |plan| judge.limited(&plan, limit))?;
        } else {
            cause = None;
        }
        let claim = &mut hunter.ledger.races[index];
        claim.about.precedes_check = true;
        match cause {
            _ if case.shown.is_some() => claim.about.case = case,
            Some(cause) => claim.decided = Some(State::CausedBy(ClaimId::Sign(cause))),
            None => {}
        }
        if claim.is_listed() {
            publish::announce(hunter, [ClaimId::Race(index)]);
        }
    }
    examine_unrepeated_races(hunter)
}

/// Attributes unproven, unordered races to a timing assumption unless short stalls show them. A jump out of a worker need not repeat.
fn examine_unrepeated_races(hunter: &mut Hunter<'_>) -> Result<(), RunError> {
    let assumption = hunter.ledger.signs.iter().enumerate().find_map(|(index, claim)| {
        let failure = claim
            .about
            .failure
            .as_ref()
            .filter(|_| claim.about.reported == Reported::Assumption)?;
        failed_checks::has_message(&failure.proof.run).then_some((index, &failure.proof.run))
    });
    let (judge, Some((cause, run))) = (hunter.runner.judge(), assumption) else {
        return Ok(());
    };
    let limit = judge.stall_limit(run);
    for claim in hunter.ledger.races.iter_mut().filter(|claim| claim.is_listed()) {
        let race = &mut claim.about;
        let was_unordered = race.case.unrepeated > 0 || race.candidate.precise && race.case.unseen.is_empty();
        if !was_unordered || race.case.shown.is_some() || race.is_of_first_run || race.precedes_check {
            continue;
        }
        let mut case = Case::new(race.case.targets.clone());
        judge.prove_in_tries(&mut case, SAMPLE, |plan| judge.limited(&plan, limit))?;
        race.precedes_check = true;
        if case.shown.is_none() && case.unrepeated == 0 {
            claim.decided = Some(State::CausedBy(ClaimId::Sign(cause)));
        }
    }
    Ok(())
}

/// Classifies a failure after a stall as a timing assumption, once its search has shown no bug. Without a proof, it is excused.
fn decide(hunter: &mut Hunter<'_>, index: usize) {
    let claim = &mut hunter.ledger.signs[index];
    if matches!(claim.state(), State::Open | State::Excused(Excuse::LongStall)) {
        let failure = claim.about.failure.as_ref();
        claim.decided = Some(failure.map_or(State::Excused(Excuse::LongStall), |_| State::Proven));
    }
}

/// Reduces the new runs that failed after a stall to the one with the shortest stall. This may resolve the claim at `index`.
fn shorten(hunter: &mut Hunter<'_>, index: usize, most: Allowance) -> Result<(), RunError> {
    let seen = &mut hunter.ledger.signs[index].about;
    let (examples, end) = (seen.take_examples(), seen.sighting.sign.end().cloned());
    let known = seen.failure.as_ref().map(|failure| failure.proof.clone());
    seen.reported = Reported::Assumption;
    let (runner, sites, Some((example, end))) = (&hunter.runner, &hunter.phase.sites, examples.first().zip(end)) else {
        return Ok(());
    };
    let (baseline, outcome) = (&runner.baseline, Outcome::of(&example.run));
    let is_sought = hunter.ledger.signs[index].about.sighting.is_sought;
    let decided = match hunter.ledger.cause_of(index, example, Staleness::Weaker) {
        Some(cause) => Some(State::CausedBy(cause)),
        None if baseline.shows(&outcome) => Some(State::Excused(Excuse::InBaselineRuns)),
        None if baseline.harm(&outcome).is_none() => Some(State::Excused(Excuse::LongStall)),
        None => (!is_sought && hunter.ledger.fails_test()).then_some(State::Excused(Excuse::TestFailsAlready)),
    };
    if decided.is_some() {
        hunter.ledger.signs[index].decided = decided;
        return Ok(());
    }
    let costs = (examples.iter()).map(|example| example.run.records.cost(example.plan.mode.detects()));
    let runs = costs.fold(most, |most, cost| allowance(hunter, cost, most));
    let (stop, known_hash) = (runner.stopper(), known.as_ref().map(|proof| proof.hash()));
    let minimiser = Minimiser {
        executor: runner.executor(),
        // Each example is minimised, and so is each shorter stall. With a price, they share one allowance.
        runs: match runner.share {
            Some(_) => (runs.runs() / MAX_EXAMPLES as u32).clamp(1, MINIMISING_RUNS / 2),
            None => runs.at_most(MINIMISING_RUNS / 2),
        },
        stop: &stop,
        averts: false,
        is_harness: &|run, process, step| is_harness(sites, run, process, step),
        harm: &|outcome| baseline.harm(outcome),
    };
    let Some(proof) = minimiser.shortest_stall(runner.judge(), (&end, &examples), known)? else {
        return Ok(());
    };
    let is_bug = Some(proof.hash()) != known_hash && !minimiser.is_assumption(&proof, baseline)?;
    let harm = baseline.harm(&Outcome::of(&proof.run));
    let failure = (ProvenFailure::of(proof).zip(harm)).map(|(failure, harm)| ProvenFailure { harm, ..failure });
    drop(stop);
    match failure {
        Some(failure) if is_bug => {
            hunter.ledger.signs[index].about.reported = Reported::Failure;
            if hunter.ledger.set_failure(index, failure) {
                publish::announce(hunter, [ClaimId::Sign(index)]);
            }
        }
        failure => hunter.ledger.signs[index].about.failure = failure,
    }
    Ok(())
}

fn search_without_stalls(hunter: &mut Hunter<'_>, scope: Scope, first: &RunSummary, allowance: Allowance) -> Flow {
    let (settings, traits, mut search) = (hunter.settings.clone(), searchable::traits(hunter), None);
    loop {
        let view = hunter.view();
        let context = Context::alone(&settings, traits, &view, (scope, first), allowance);
        let search = search.get_or_insert_with(|| RandomSearch::new(&context, true));
        let batch = Batch {
            items: search.next(&context),
            limit: None,
            is_proof: true,
            is_optional: false,
        };
        if batch.items.is_empty() {
            return Ok(());
        }
        let results = batch::execute(hunter, &batch)?;
        let done = batch.items.iter().zip(&results);
        done.for_each(|(item, result)| search.apply(item, result));
        batch::follow_up(hunter, &batch, &results)?;
    }
}
