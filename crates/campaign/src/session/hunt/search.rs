//! Executes the planner's batches, first on the beginning of a long run and then on the whole, and proves what each batch shows.

use super::hunter::{HuntState, StepResult};
use super::prove::prove_pending_bugs;
use super::side_effects::do_runs_share_files;
use super::{baseline_runs, batch, directed, explain, first_run, intake, searchable, stalls};
use crate::budget::time_reserved_for_confirmation;
use crate::predict::detection::{Examined, Passes};
use deadheat_confirm::Account;
use deadheat_confirm::baseline::FIFO_RUNS;
use deadheat_planner::ablation::Rule;
use deadheat_planner::{
    Cost, EnabledSearches, PauseSchedule, Planner, RunBudget, RunEnd, RunSchedule, RunSummary, Scope, WorkBatch,
    WorkItem,
};
use std::time::Instant;

/// Searches other schedules for bugs, after the first run and the proofs of what that run showed.
pub(super) fn search_schedules(hunter: &mut HuntState<'_>) -> StepResult {
    let is_probe = hunter.first.scope == Scope::Probe;
    if is_probe {
        probe_with_long_waits(hunter)?;
    }
    // A whole baseline run can use up the budget of a long test, and its beginning needs none until a run fails.
    if hunter.first.summary.end == RunEnd::Passed {
        search_run_prefix(hunter)?;
    }
    run_baseline_if_affordable(hunter)?;
    prove_pending_bugs(hunter)?;
    if !is_probe && hunter.runner.baseline.is_bounded() {
        probe_with_long_waits(hunter)?;
    }
    stalls::examine_new_failures(hunter)?;
    search_run_prefix(hunter)?;
    detect_in_full_run(hunter)?;
    prove_pending_bugs(hunter)?;
    search_full_runs(hunter)
}

/// Repeats the first run in full if it was only a short probe, or if it timed out and the default-schedule runs found a bound for it.
pub(super) fn detect_in_full_run(hunter: &mut HuntState<'_>) -> StepResult {
    let is_stopped = hunter.first.summary.end == RunEnd::Stopped;
    let has_bound = is_stopped && hunter.runner.baseline.is_bounded() && !hunter.searches.has_tried_beginning;
    if hunter.first.scope == Scope::Probe || has_bound {
        hunter.begin_step(false, "detecting")?;
        first_run::run_first_detection(hunter, Scope::Whole, None)?;
    }
    Ok(())
}

fn search_full_runs(hunter: &mut HuntState<'_>) -> StepResult {
    // Further whole runs would be stopped too. Those of a program that does not end are short, and show other beginnings.
    let (is_stopped, is_endless) = (
        hunter.first.summary.end == RunEnd::Stopped,
        hunter.runner.endless.is_some(),
    );
    let reach = match !hunter.runner.baseline.has_one_schedule() && (!is_stopped || is_endless) {
        false => EnabledSearches::Candidates,
        true if hunter.searches.has_beginning && hunter.purse.remaining().is_some() => EnabledSearches::LateEdges,
        true => EnabledSearches::All,
    };
    set_up_planner(hunter, reach, Scope::Whole, &hunter.first.summary.clone());
    while is_endless && !hunter.searches.planner.has_run_initial_set() && run_next_batch(hunter)? {}
    if reach == EnabledSearches::Candidates || is_endless {
        run_single_item(hunter, WorkItem::FreedUses(Scope::Whole, RunSchedule::Baseline))?;
    }
    while !is_endless && !is_stopped && run_next_batch(hunter)? {}
    Ok(())
}

/// Makes only the runs that steer threads towards the predicted races and deadlocks (the candidates), and no other search.
pub(super) fn make_directed_runs(hunter: &mut HuntState<'_>) -> StepResult {
    set_up_planner(
        hunter,
        EnabledSearches::Candidates,
        Scope::Whole,
        &hunter.first.summary.clone(),
    );
    let has_ended = hunter.runner.endless.is_none() && hunter.first.summary.end != RunEnd::Stopped;
    while has_ended && run_next_batch(hunter)? {}
    Ok(())
}

/// Makes the default-schedule runs, which sharpen a search. A test with a cost budget defers them unless it has children or connections.
pub(super) fn run_baseline_if_affordable(hunter: &mut HuntState<'_>) -> StepResult {
    let is_closed = hunter.runner.baseline.is_closed();
    let can_wait = hunter.purse.remaining().is_some() && is_closed;
    // These runs are not cut. A test with other processes or connections needs several, and a native one, which counts nothing.
    let runs = if is_closed { 1 } else { FIFO_RUNS as Cost };
    let expected = hunter.first.summary.counts.cost_no_detector().saturating_mul(runs);
    if !can_wait && !hunter.runner.has_baseline() && hunter.purse.can_afford(expected) {
        let cost = baseline_runs::ensure_baseline(hunter, false)?;
        hunter.purse.charge(cost.max(expected));
    }
    Ok(())
}

/// Makes a short run with long sleeps and timeouts. Otherwise threads with fast timers would use up its steps before periodic work is due.
fn probe_with_long_waits(hunter: &mut HuntState<'_>) -> StepResult {
    let item = WorkItem::Detect {
        scope: Scope::Probe,
        schedule: PauseSchedule::with_long_waits(),
        passes: Passes::ReadsFrom,
        samples: false,
    };
    run_single_item(hunter, item)
}

/// Searches only the beginning of a long run, with every kind of run, since a stress loop shows all its synchronisation early.
fn search_run_prefix(hunter: &mut HuntState<'_>) -> StepResult {
    let (runner, first) = (&hunter.runner, &hunter.first);
    let (is_long, is_costly) = (first.summary.is_long(), first.are_runs_costly());
    let can_cut = runner.endless.is_none() && !runner.baseline.is_bounded() && !do_runs_share_files(hunter);
    let is_due =
        is_long && can_cut && !runner.baseline.has_one_schedule() && hunter.settings.enables_rule(Rule::Beginning);
    let whole = match first.scope {
        Scope::Whole => first.summary.counts.cost_with_detector(),
        _ => Cost::MAX,
    };
    if !is_due || std::mem::replace(&mut hunter.searches.has_tried_beginning, true) || stop_at_known_finding(hunter) {
        return Ok(());
    }
    hunter.begin_step(false, "detecting")?;
    let (account, begun) = (Account::default(), Instant::now());
    let executor = hunter.runner.executor().with_cost_account(&account);
    let detection = first_run::detect_default_run(hunter, executor, Scope::Beginning)?;
    let limit = hunter.runner.reserve_proof_time();
    let detection = detection.make_remaining_detection_runs(executor, Passes::ReadsFrom, &Examined::default())?;
    drop(limit);
    let run = intake::on_detection(hunter, detection)?.run;
    hunter.searches.scope = Scope::Beginning;
    hunter.times.detecting += begun.elapsed();
    hunter.purse.charge(account.total_cost());
    prove_pending_bugs(hunter)?;
    if run.end == RunEnd::Passed && hunter.first.summary.end == RunEnd::Passed {
        // The first run was long only because a thread polled for whole time slices.
        (hunter.first.summary, hunter.first.polls, hunter.searches.scope) = (run, true, Scope::Whole);
    } else if is_costly && run.end == RunEnd::Bounded && run.counts.cost_with_detector() < whole / 2 {
        // If the start-up were most of a run, its beginning would be no cheaper than the whole.
        set_up_planner(hunter, EnabledSearches::All, Scope::Beginning, &run);
        hunter.searches.has_beginning = true;
        while run_next_batch(hunter)? {
            test_edges_after_prefix(hunter, whole)?;
        }
    }
    Ok(())
}

/// Reverses synchronisation edges that occur after a long run's beginning, with full runs that each cost `whole`. The budget could end in
/// the beginning's optional runs, so once its edges are tested, the full runs may spend as much as the beginning has.
fn test_edges_after_prefix(hunter: &mut HuntState<'_>, whole: Cost) -> StepResult {
    let is_due = |late: Cost, beginning: &Planner| late.saturating_add(whole) <= beginning.spent_cost();
    let can_end = hunter.purse.remaining().is_some() && hunter.first.summary.end == RunEnd::Passed;
    if !can_end || hunter.searches.planner.has_untested_edges() || !is_due(0, &hunter.searches.planner) {
        return Ok(());
    }
    let late = hunter.searches.late.take();
    let late =
        late.unwrap_or_else(|| new_planner(hunter, EnabledSearches::LateEdges, Scope::Whole, &hunter.first.summary));
    let beginning = std::mem::replace(&mut hunter.searches.planner, late);
    let has_turn = |late: &Planner| late.has_untested_edges() && is_due(late.spent_cost(), &beginning);
    let mut flow = Ok(true);
    while matches!(flow, Ok(true)) && has_turn(&hunter.searches.planner) {
        flow = run_next_batch(hunter);
    }
    hunter.searches.late = Some(std::mem::replace(&mut hunter.searches.planner, beginning));
    flow.map(drop)
}

fn new_planner(hunter: &HuntState<'_>, reach: EnabledSearches, scope: Scope, first: &RunSummary) -> Planner {
    let beginning = hunter.searches.has_beginning.then_some(&hunter.searches.planner);
    Planner::new(
        &hunter.settings,
        reach,
        searchable::program_traits(hunter),
        (scope, first),
        beginning,
    )
}

fn set_up_planner(hunter: &mut HuntState<'_>, reach: EnabledSearches, scope: Scope, first: &RunSummary) {
    let mut late = hunter
        .searches
        .late
        .take()
        .filter(|_| reach == EnabledSearches::LateEdges);
    late.iter_mut()
        .for_each(|late| late.copy_progress_from(&hunter.searches.planner));
    hunter.searches.planner = late.unwrap_or_else(|| new_planner(hunter, reach, scope, first));
    // A stored exhaustive search can have cost more than a whole share, and would leave nothing for the other searches.
    let may_resume = scope == Scope::Whole && reach == EnabledSearches::All && hunter.purse.remaining().is_none();
    if let Some((explorer, cost)) = hunter.searches.journal.explorer.take_if(|_| may_resume) {
        hunter.searches.planner.resume_explorer(explorer, cost);
        hunter.purse.charge(cost);
    }
}

/// Closes the budget of a test that shows another test's finding, and returns whether it is closed. A search would mostly find consequences
/// of that bug, so it waits for the fix.
fn stop_at_known_finding(hunter: &mut HuntState<'_>) -> bool {
    if hunter.purse.remaining().is_some() && hunter.proofs.shows_known && hunter.ledger.fails_test() {
        hunter.purse.close();
    }
    hunter.purse.is_closed()
}

/// Executes the planner's next batch of runs, or a minimisation that is due. Returns false if no work is left.
fn run_next_batch(hunter: &mut HuntState<'_>) -> StepResult<bool> {
    stalls::examine_new_failures(hunter)?;
    hunter.begin_step(false, "confirming")?;
    stop_at_known_finding(hunter);
    if hunter.ledger.has_proof() {
        hunter.runner.shorten_limit_after_timeout();
    }
    let (view, planner) = (hunter.summary_for_planner(), &mut hunter.searches.planner);
    let (tries, allowance, hand_offs) = (
        planner.directed_limits(&view),
        planner.proven_race_budget(&view),
        planner.hand_off_race_budget(),
    );
    let rules = &mut hunter.runner.rules;
    (rules.tries, rules.tries_if_proven, rules.both_orders) = (tries.max, tries.if_proven, tries.both_orders);
    // A search with a price may never come to the hand-offs.
    let has_warnings = hand_offs.is_some() || hunter.purse.remaining().is_some();
    directed::rank_candidates(hunter, hand_offs, has_warnings, allowance);
    let (view, planner) = (hunter.summary_for_planner(), &hunter.searches.planner);
    let can_explain = (planner.has_run_initial_set() || hunter.purse.is_closed())
        && planner.proof_batch(&view, &hunter.purse).is_none();
    if can_explain && hunter.runner.endless.is_none() && explain::has_proof_to_minimise(hunter) {
        return hunter
            .track_proof_time(|hunter| minimise_and_prove(hunter, allowance))
            .map(|()| true);
    }
    let Some(batch) = (hunter.searches.planner.next_batch(&view, &mut hunter.purse)).filter(|_| !is_time_short(hunter))
    else {
        return Ok(false);
    };
    let results = match batch.is_proof {
        true => hunter.track_proof_time(|hunter| batch::execute_batch(hunter, &batch))?,
        false => batch::execute_batch(hunter, &batch)?,
    };
    hunter
        .searches
        .planner
        .apply_results(&batch, &results, &mut hunter.purse);
    batch::prove_after_batch(hunter, &batch, &results).map(|()| true)
}

fn minimise_and_prove(hunter: &mut HuntState<'_>, allowance: RunBudget) -> StepResult {
    if hunter.searches.scope != Scope::Beginning {
        baseline_runs::ensure_baseline(hunter, false)?;
    }
    explain::minimise_proofs(hunter, allowance, false);
    prove_pending_bugs(hunter)
}

/// Whether the search is complete and the deadline so near that optional runs would leave no time for the report.
fn is_time_short(hunter: &HuntState<'_>) -> bool {
    let reserve = time_reserved_for_confirmation(hunter.runner.time_budget().unwrap_or_default());
    let is_late = |deadline| Instant::now() + reserve >= deadline;
    hunter.searches.planner.is_finished() && hunter.runner.deadlines.current.is_some_and(is_late)
}

/// Executes a single work item that belongs to none of the planner's searches, if the budget allows it.
fn run_single_item(hunter: &mut HuntState<'_>, item: WorkItem) -> StepResult {
    if !hunter.purse.can_afford(hunter.first.summary.counts.cost_no_detector()) {
        return Ok(());
    }
    let batch = WorkBatch {
        items: vec![item],
        limit: hunter.purse.remaining(),
        is_proof: false,
        is_optional: false,
    };
    let results = batch::execute_batch(hunter, &batch)?;
    results.iter().for_each(|result| hunter.purse.charge_item(result));
    batch::prove_after_batch(hunter, &batch, &results)
}
