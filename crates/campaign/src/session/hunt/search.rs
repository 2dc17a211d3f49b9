//! Executes the planner's batches, first on the beginning of a long run and then on the whole, and proves what each batch shows.

use super::hunter::{Flow, Hunter};
use super::prove::prove;
use super::side_effects::shares_files;
use super::{baseline_runs, batch, directed, explain, first_run, intake, searchable, stalls};
use crate::budget::reserve;
use crate::predict::detection::{Examined, Passes};
use deadheat_confirm::Account;
use deadheat_confirm::baseline::FIFO_RUNS;
use deadheat_planner::ablation::Rule;
use deadheat_planner::{Allowance, Batch, Choice, Cost, Item, Planner, Reach, RunEnd, RunSummary, Schedule, Scope};
use std::time::Instant;

/// Searches other schedules for bugs, after the first run and the proofs of what that run showed.
pub(super) fn search(hunter: &mut Hunter<'_>) -> Flow {
    let is_probe = hunter.first.scope == Scope::Probe;
    if is_probe {
        try_long_waits(hunter)?;
    }
    // A whole baseline run can use up the budget of a long test, and its beginning needs none until a run fails.
    if hunter.first.summary.end == RunEnd::Passed {
        search_beginning(hunter)?;
    }
    afford_baseline(hunter)?;
    prove(hunter)?;
    if !is_probe && hunter.runner.baseline.is_bounded() {
        try_long_waits(hunter)?;
    }
    stalls::examine(hunter)?;
    search_beginning(hunter)?;
    detect_whole(hunter)?;
    prove(hunter)?;
    search_whole(hunter)
}

/// Repeats the first run in full if it was only a short probe, or if it timed out and the default-schedule runs found a bound for it.
pub(super) fn detect_whole(hunter: &mut Hunter<'_>) -> Flow {
    let is_stopped = hunter.first.summary.end == RunEnd::Stopped;
    let has_bound = is_stopped && hunter.runner.baseline.is_bounded() && !hunter.searches.has_tried_beginning;
    if hunter.first.scope == Scope::Probe || has_bound {
        hunter.go_on(false, "detecting")?;
        first_run::detect(hunter, Scope::Whole, None)?;
    }
    Ok(())
}

fn search_whole(hunter: &mut Hunter<'_>) -> Flow {
    // Further whole runs would be stopped too. Those of a program that does not end are short, and show other beginnings.
    let (is_stopped, is_endless) = (
        hunter.first.summary.end == RunEnd::Stopped,
        hunter.runner.endless.is_some(),
    );
    let reach = match !hunter.runner.baseline.has_one_schedule() && (!is_stopped || is_endless) {
        false => Reach::Candidates,
        true if hunter.searches.has_beginning && hunter.purse.left().is_some() => Reach::LateEdges,
        true => Reach::All,
    };
    plan(hunter, reach, Scope::Whole, &hunter.first.summary.clone());
    while is_endless && !hunter.searches.planner.has_begun() && take_turn(hunter)? {}
    if reach == Reach::Candidates || is_endless {
        run_alone(hunter, Item::FreedUses(Scope::Whole, Choice::Baseline))?;
    }
    while !is_endless && !is_stopped && take_turn(hunter)? {}
    Ok(())
}

/// Makes the directed runs of the candidates, and no other search.
pub(super) fn try_candidates(hunter: &mut Hunter<'_>) -> Flow {
    plan(hunter, Reach::Candidates, Scope::Whole, &hunter.first.summary.clone());
    let has_ended = hunter.runner.endless.is_none() && hunter.first.summary.end != RunEnd::Stopped;
    while has_ended && take_turn(hunter)? {}
    Ok(())
}

/// Makes the default-schedule runs, which sharpen a search. A test with a budget share defers them unless it has children or connections.
pub(super) fn afford_baseline(hunter: &mut Hunter<'_>) -> Flow {
    let is_closed = hunter.runner.baseline.is_closed();
    let can_wait = hunter.purse.left().is_some() && is_closed;
    // These runs are not cut. A test with other processes or connections needs several, and a native one, which counts nothing.
    let runs = if is_closed { 1 } else { FIFO_RUNS as Cost };
    let expected = hunter.first.summary.counts.plain_cost().saturating_mul(runs);
    if !can_wait && !hunter.runner.has_baseline() && hunter.purse.affords(expected) {
        let cost = baseline_runs::ensure(hunter, false)?;
        hunter.purse.pay(cost.max(expected));
    }
    Ok(())
}

/// Makes a probe run with long sleeps and timeouts. Threads that tick quickly would else use up any bound before periodic work is due.
fn try_long_waits(hunter: &mut Hunter<'_>) -> Flow {
    let item = Item::Detect {
        scope: Scope::Probe,
        schedule: Schedule::with_long_waits(),
        passes: Passes::ReadsFrom,
        samples: false,
    };
    run_alone(hunter, item)
}

/// Searches only the beginning of a long run, with every kind of run, since a stress loop shows its edges in its first iterations.
fn search_beginning(hunter: &mut Hunter<'_>) -> Flow {
    let (runner, first) = (&hunter.runner, &hunter.first);
    let (is_long, is_costly) = (first.summary.is_long(), first.is_costly());
    let can_cut = runner.endless.is_none() && !runner.baseline.is_bounded() && !shares_files(hunter);
    let is_due = is_long && can_cut && !runner.baseline.has_one_schedule() && hunter.settings.uses(Rule::Beginning);
    let whole = match first.scope {
        Scope::Whole => first.summary.counts.detection_cost(),
        _ => Cost::MAX,
    };
    if !is_due || std::mem::replace(&mut hunter.searches.has_tried_beginning, true) || ends_at_known_finding(hunter) {
        return Ok(());
    }
    hunter.go_on(false, "detecting")?;
    let (account, begun) = (Account::default(), Instant::now());
    let executor = hunter.runner.executor().charging(&account);
    let detection = first_run::default_run(hunter, executor, Scope::Beginning)?;
    let limit = hunter.runner.leave_reserve();
    let detection = detection.finish(executor, Passes::ReadsFrom, &Examined::default())?;
    drop(limit);
    let run = intake::detection(hunter, detection)?.run;
    hunter.searches.scope = Scope::Beginning;
    hunter.times.detecting += begun.elapsed();
    hunter.purse.pay(account.spent());
    prove(hunter)?;
    if run.end == RunEnd::Passed && hunter.first.summary.end == RunEnd::Passed {
        // The first run was long only because a thread polled for whole time slices.
        (hunter.first.summary, hunter.first.polls, hunter.searches.scope) = (run, true, Scope::Whole);
    } else if is_costly && run.end == RunEnd::Bounded && run.counts.detection_cost() < whole / 2 {
        // If the start-up were most of a run, its beginning would be no cheaper than the whole.
        plan(hunter, Reach::All, Scope::Beginning, &run);
        hunter.searches.has_beginning = true;
        while take_turn(hunter)? {
            test_late_edges(hunter, whole)?;
        }
    }
    Ok(())
}

/// Tests edges that occur after a run's beginning, with runs that each cost `whole`. The budget could end during the beginning's optional
/// runs, so once the beginning's edges are tested, these runs may spend as much as the beginning has.
fn test_late_edges(hunter: &mut Hunter<'_>, whole: Cost) -> Flow {
    let is_due = |late: Cost, beginning: &Planner| late.saturating_add(whole) <= beginning.spent();
    let can_end = hunter.purse.left().is_some() && hunter.first.summary.end == RunEnd::Passed;
    if !can_end || hunter.searches.planner.has_open_edges() || !is_due(0, &hunter.searches.planner) {
        return Ok(());
    }
    let late = hunter.searches.late.take();
    let late = late.unwrap_or_else(|| new_planner(hunter, Reach::LateEdges, Scope::Whole, &hunter.first.summary));
    let beginning = std::mem::replace(&mut hunter.searches.planner, late);
    let has_turn = |late: &Planner| late.has_open_edges() && is_due(late.spent(), &beginning);
    let mut flow = Ok(true);
    while matches!(flow, Ok(true)) && has_turn(&hunter.searches.planner) {
        flow = take_turn(hunter);
    }
    hunter.searches.late = Some(std::mem::replace(&mut hunter.searches.planner, beginning));
    flow.map(drop)
}

fn new_planner(hunter: &Hunter<'_>, reach: Reach, scope: Scope, first: &RunSummary) -> Planner {
    let beginning = hunter.searches.has_beginning.then_some(&hunter.searches.planner);
    Planner::new(
        &hunter.settings,
        reach,
        searchable::traits(hunter),
        (scope, first),
        beginning,
    )
}

fn plan(hunter: &mut Hunter<'_>, reach: Reach, scope: Scope, first: &RunSummary) {
    let mut late = hunter.searches.late.take().filter(|_| reach == Reach::LateEdges);
    late.iter_mut().for_each(|late| late.follow(&hunter.searches.planner));
    hunter.searches.planner = late.unwrap_or_else(|| new_planner(hunter, reach, scope, first));
    // A stored exhaustive search can have cost more than a whole share, and would leave nothing for the other searches.
    let may_resume = scope == Scope::Whole && reach == Reach::All && hunter.purse.left().is_none();
    if let Some((explorer, cost)) = hunter.searches.journal.explorer.take_if(|_| may_resume) {
        hunter.searches.planner.resume(explorer, cost);
        hunter.purse.pay(cost);
    }
}

/// Closes the budget of a test that shows another test's finding, and returns whether it is closed. A search would mostly find consequences
/// of that bug, so it waits for the fix.
fn ends_at_known_finding(hunter: &mut Hunter<'_>) -> bool {
    if hunter.purse.left().is_some() && hunter.proofs.shows_known && hunter.ledger.fails_test() {
        hunter.purse.close();
    }
    hunter.purse.is_closed()
}

/// Executes the planner's next batch of runs, or a minimisation that is due. Returns false if no work is left.
fn take_turn(hunter: &mut Hunter<'_>) -> Flow<bool> {
    stalls::examine(hunter)?;
    hunter.go_on(false, "confirming")?;
    ends_at_known_finding(hunter);
    if hunter.ledger.has_proof() {
        hunter.runner.expect_endless_runs();
    }
    let (view, planner) = (hunter.view(), &mut hunter.searches.planner);
    let (tries, allowance, hand_offs) = (
        planner.tries(&view),
        planner.proof_allowance(&view),
        planner.hand_off_allowance(),
    );
    let rules = &mut hunter.runner.rules;
    (rules.tries, rules.tries_if_proven, rules.both_orders) = (tries.max, tries.if_proven, tries.both_orders);
    // A search with a price may never come to the hand-offs.
    let has_warnings = hand_offs.is_some() || hunter.purse.left().is_some();
    directed::rank(hunter, hand_offs, has_warnings, allowance);
    let (view, planner) = (hunter.view(), &hunter.searches.planner);
    let can_explain =
        (planner.has_begun() || hunter.purse.is_closed()) && planner.proofs(&view, &hunter.purse).is_none();
    if can_explain && hunter.runner.endless.is_none() && explain::is_due(hunter) {
        return hunter.as_proof(|hunter| minimise(hunter, allowance)).map(|()| true);
    }
    let Some(batch) = (hunter.searches.planner.next(&view, &mut hunter.purse)).filter(|_| !is_late(hunter)) else {
        return Ok(false);
    };
    let results = match batch.is_proof {
        true => hunter.as_proof(|hunter| batch::execute(hunter, &batch))?,
        false => batch::execute(hunter, &batch)?,
    };
    hunter.searches.planner.apply(&batch, &results, &mut hunter.purse);
    batch::follow_up(hunter, &batch, &results).map(|()| true)
}

fn minimise(hunter: &mut Hunter<'_>, allowance: Allowance) -> Flow {
    if hunter.searches.scope != Scope::Beginning {
        baseline_runs::ensure(hunter, false)?;
    }
    explain::minimise(hunter, allowance, false);
    prove(hunter)
}

/// Whether the search is complete and the deadline so near that optional runs would leave no time for the report.
fn is_late(hunter: &Hunter<'_>) -> bool {
    let reserve = reserve(hunter.runner.budget().unwrap_or_default());
    let is_late = |deadline| Instant::now() + reserve >= deadline;
    hunter.searches.planner.is_finished() && hunter.runner.deadlines.current.is_some_and(is_late)
}

/// Executes a single work item that belongs to none of the planner's searches, if the budget allows it.
fn run_alone(hunter: &mut Hunter<'_>, item: Item) -> Flow {
    if !hunter.purse.affords(hunter.first.summary.counts.plain_cost()) {
        return Ok(());
    }
    let batch = Batch {
        items: vec![item],
        limit: hunter.purse.left(),
        is_proof: false,
        is_optional: false,
    };
    let results = batch::execute(hunter, &batch)?;
    results.iter().for_each(|result| hunter.purse.pay_for(result));
    batch::follow_up(hunter, &batch, &results)
}
