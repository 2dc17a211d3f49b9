//! Prepares one hunt, and hands its results to the session.

use super::archive::{HuntStore, check_candidate_labels};
use super::conclusion::SearchEndState;
use super::hunter::{HuntState, ProofProgress, SearchesState};
use super::ledger::{FailCriteria, PossibleBugLedger};
use super::recipes;
use super::runner::{DEFAULT_TIMEOUT, Deadlines, HuntRunner};
use crate::findings::concurrency;
use crate::options::{Extent, Hunt, HuntError, Options, ablated};
use crate::predict::detection::Detection;
use crate::predict::phase_one::PhaseOne;
use crate::program::footprint::{DependencyFootprint, FootprintCalculator};
use crate::progress::Progress;
use crate::search::edge_codes::SyncEdgeSourceCodeCache;
use crate::search::journal::SearchJournal;
use crate::session::collector::FindingCollector;
use crate::store::Store;
use deadheat_confirm::{Host, Program, Stage, StageOptions};
use deadheat_model::Verdict;
use deadheat_planner::ablation::VARIABLE;
use deadheat_planner::{
    Cost, CostBudget, Effort, EnabledSearches, Planner, PlannerSettings, ProgramTraits, RunSummary, Scope,
};
use deadheat_report::{Finding, Notice, Trouble};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

/// The state that a hunt receives from its session when it starts.
pub(in crate::session) struct Given<'a> {
    /// The record of an earlier search, which this hunt continues.
    pub journal: SearchJournal,
    pub footprints: &'a FootprintCalculator,
    pub suite: Option<InSuite<'a>>,
}

/// The state and limits that a test suite passes to the hunt of one test.
pub(in crate::session) struct InSuite<'a> {
    pub host: Arc<Host>,
    /// The test's first run, if it can be used.
    pub first: Option<Detection>,
    /// The result of an earlier search is still valid, so only the test's first run is examined.
    pub is_reused: bool,
    /// The end of the suite's total budget, which is the only deadline that stops the first run and the proofs.
    pub deadline: Option<Instant>,
    /// The test's share of the suite's default budget: the maximum estimated cost of its search. None if no such budget applies.
    pub share: Option<Cost>,
    pub codes: &'a SyncEdgeSourceCodeCache<'a>,
    /// Hashes of the functions that had synchronisation edges between threads in the test's last search. Other edges are tested first.
    pub earlier_functions: HashSet<u64>,
    /// The fingerprints of the findings that other tests have explained.
    pub explained_findings: HashSet<String>,
}

/// The results of a hunt that other tests and the cache use.
#[derive(Debug, Default)]
pub(in crate::session) struct Searched {
    /// The budget, an interrupt or a time limit kept the hunt from doing all its work.
    pub was_cut: bool,
    /// The hunt made no run of its own, so it has nothing to add to the cache.
    pub is_empty: bool,
    pub journal: Option<SearchJournal>,
    /// The combined footprint (what the runs depended on) of the hunt's runs. Computed only in a suite, or if the hunt was cut short.
    pub footprint: Option<DependencyFootprint>,
    /// The hashes of the functions in which the hunt has seen one thread synchronise with another.
    pub functions: Vec<u64>,
    /// The estimated cost that the hunt's search has spent.
    pub spent: Cost,
    /// The cost that the search was allowed. None if it had no such limit, or if something else cut it short.
    pub share: Option<Cost>,
    /// The records of the hunt's first run, if that run described generated tests.
    pub generated: Option<deadheat_confirm::Records>,
    /// When the hunt of a suite's test proved its first real finding, and the number of schedules that it had checked by then.
    pub first_finding: Option<(Instant, u32)>,
}

/// Runs one hunt, for one program with one input.
pub(in crate::session) fn hunt_one(
    mut program: Program,
    options: &Options,
    collector: &FindingCollector,
    given: Given<'_>,
) -> Result<(Hunt, Searched), HuntError> {
    let begun = Instant::now();
    let build = program.check()?;
    let input = options.input(&program)?;
    let (options, unusable_suppressions) = options.with_suppressions_of(&program)?;
    let directory = options.store_directory(&program);
    if let Extent::Confirm(labels) = &options.extent {
        check_candidate_labels(&Store::read(&directory)?, &input, labels)?;
    }
    let store = match options.store_is_locked {
        true => Store::open_extra_connection(&directory)?,
        false => Store::open(&directory)?,
    };
    // The scenario is no part of the input.
    program.chosen.values.extend(options.scenario.iter().flatten().cloned());
    let (mut suite, no_codes) = (given.suite, SyncEdgeSourceCodeCache::default());
    let stage_options = StageOptions {
        host: suite.as_ref().map(|suite| suite.host.clone()),
        ..options.stage(DEFAULT_TIMEOUT)
    };
    let stage = Stage::new(program, stage_options)?;
    stage.serve_at_once();
    let archive = HuntStore {
        store: &store,
        input: &input,
        options: &options,
    };
    let first = suite.as_mut().and_then(|suite| suite.first.take());
    let is_reused = suite.as_ref().is_some_and(|suite| suite.is_reused);
    let mut hunter = new_hunter(archive, collector, stage, (given.journal, suite), &no_codes, begun);
    hunter.runner.rules.plan.extension.third.has_harness_thread =
        (first.as_ref()).is_some_and(|first| first.plan.extension.third.has_harness_thread);
    let notes = &hunter.notes;
    notes.extend(store.warnings.iter().cloned().map(Notice::Text));
    notes.extend(unusable_suppressions);
    let ablation = format!("{VARIABLE} has turned a part of the search off, so this hunt may miss bugs.");
    notes.extend(ablated().map(|_| Notice::Text(ablation)));
    notes.extend(hunter.runner.stage.isolation.limits().map(Notice::Text));
    notes.extend((!build.debug).then_some(Notice::NoDebugInformation));
    let (hunt, coverage) = match (&options.extent, options.effort) {
        (Extent::Hunt, Effort::Quick) => recipes::run_quick_hunt(&mut hunter, first, is_reused),
        (Extent::Hunt, _) => recipes::run_full_hunt(&mut hunter, first),
        (Extent::Beginning, _) => recipes::prove_bugs_in_run_prefix(&mut hunter, first),
        (Extent::Lead(plan), _) => recipes::prove_scenario_bug(&mut hunter, plan),
        (Extent::Detect, Effort::Quick) => recipes::run_detect_command(&mut hunter, Scope::Whole),
        (Extent::Detect, _) => recipes::run_detect_command(&mut hunter, Scope::Probe),
        (Extent::Confirm(labels), _) => recipes::run_confirm_command(&mut hunter, labels),
        (Extent::Verify { schedule, max_steps }, _) => recipes::make_verify_runs(&mut hunter, schedule, *max_steps),
    }?;
    Ok(collect_hunt_results(hunter, (hunt, &coverage), begun, given.footprints))
}

fn new_hunter<'a>(
    archive: HuntStore<'a>,
    collector: &'a FindingCollector,
    stage: Stage,
    (journal, suite): (SearchJournal, Option<InSuite<'a>>),
    no_codes: &'a SyncEdgeSourceCodeCache<'a>,
    begun: Instant,
) -> HuntState<'a> {
    let (options, is_in_suite) = (archive.options, suite.is_some());
    let deadlines = Deadlines {
        begun: (!is_in_suite).then_some(begun),
        total: suite.as_ref().and_then(|suite| suite.deadline),
        current: None,
        is_in_suite,
    };
    let (share, codes, earlier_functions, known) = match suite {
        Some(suite) => (
            suite.share,
            suite.codes,
            suite.earlier_functions,
            suite.explained_findings,
        ),
        None => (None, no_codes, HashSet::new(), HashSet::new()),
    };
    let runner = HuntRunner::new((options, collector), stage, deadlines, share);
    let settings = planner_settings(options, runner.rules.tries);
    let mut ledger = PossibleBugLedger::new(FailCriteria {
        suppressions: &options.suppressions,
        has_baseline: options.baseline.is_some(),
        fails_on: options.fails_on,
    });
    let is_harmful = |stored: &Finding| stored.verdict == Verdict::Harmful && !stored.accesses.is_empty();
    let fails = |stored: &Finding| ledger.would_fail_test(stored) && options.suppressions.suppresses(stored).is_none();
    ledger.has_stored_failure = archive
        .stored_findings()
        .iter()
        .any(|stored| is_harmful(stored) && fails(stored));
    let mut phase = PhaseOne::after(options.earlier.clone());
    phase.functions.clone_from(&options.functions);
    let first = (Scope::Whole, &RunSummary::default());
    HuntState {
        searches: SearchesState {
            planner: Planner::new(
                &settings,
                EnabledSearches::Candidates,
                ProgramTraits::default(),
                first,
                None,
            ),
            late: None,
            scope: Scope::Whole,
            has_tried_beginning: false,
            has_beginning: false,
            is_done: false,
            journal,
            codes,
            earlier_functions,
            names_edges: is_in_suite,
            examined: Default::default(),
            examined_when_stale: Default::default(),
            flagged: Default::default(),
            roles: Default::default(),
        },
        proofs: ProofProgress {
            known,
            ..ProofProgress::default()
        },
        options,
        settings,
        depth: recipes::DEFAULT_SCHEDULE_SETTINGS,
        collector,
        archive,
        progress: Progress::new(options.quiet),
        notes: Default::default(),
        runner,
        first: Default::default(),
        phase,
        ledger,
        ranking: Default::default(),
        purse: CostBudget::new(share),
        times: Default::default(),
    }
}

fn planner_settings(options: &Options, tries: u32) -> PlannerSettings {
    PlannerSettings {
        effort: options.effort,
        seed: options.seed,
        switch: options.switch,
        tries,
        has_fixed_tries: options.runs.is_some() || options.tries.is_some(),
        max_optional_runs: options.runs.into_iter().chain(options.walks).min(),
        memory_model: options.memory_model,
        max_spurious: options.max_spurious,
        shard: options.shard,
        earlier_quiet: options.earlier.barren,
        ablated: ablated(),
    }
}

/// Adds the timings to a hunt's report, and collects the results that other hunts and the cache use.
fn collect_hunt_results(
    hunter: HuntState<'_>,
    (mut hunt, coverage): (Hunt, &SearchEndState),
    begun: Instant,
    footprints: &FootprintCalculator,
) -> (Hunt, Searched) {
    let HuntState {
        runner,
        mut searches,
        times,
        purse,
        archive,
        ..
    } = hunter;
    let (stats, stage, input) = (&mut hunt.report.stats, &runner.stage, archive.input);
    if hunt
        .report
        .findings
        .iter()
        .any(|finding| finding.verdict >= Verdict::Timing)
    {
        let proving = times.proving + coverage.ended.elapsed();
        stats.proving_seconds = proving.saturating_sub(times.failed_tries).as_secs_f64();
    }
    // A suite measures each of its tests by itself, also those that need no hunt.
    if archive.options.measures_concurrency && !runner.deadlines.is_in_suite {
        // The hunt's own budget may be used up.
        stage.set_deadline(runner.deadlines.total);
        let (sites, usual) = (&hunter.phase.sites, &runner.rules.plan.extension);
        stats.concurrency = Some(concurrency::measure_concurrency_coverage(
            stage,
            sites,
            usual.ending,
            usual.third.has_harness_thread,
        ));
    }
    (stats.seconds, stats.search.schedules_reused) = (begun.elapsed().as_secs_f64(), searches.journal.recalled);
    (stats.detecting_seconds, stats.exploring_seconds) = (times.detecting.as_secs_f64(), times.random.as_secs_f64());
    stats.confirming_seconds = (stats.seconds - stats.detecting_seconds - times.baseline.as_secs_f64()).max(0.0);
    if let Err(error) = archive
        .store
        .save_hunt(input.program, input.hash(), stage.runs(), stats.seconds)
    {
        hunt.trouble.get_or_insert_with(|| Trouble::from_error(error));
    }
    let was_cut = !coverage.progress.is_finished || stats.inconclusive > 0;
    // The exhaustive search that has come furthest is kept. After a failure, the next hunt must find that again.
    let explorers = [searches.journal.explorer.take(), searches.planner.take_explorer()];
    let furthest = explorers.into_iter().flatten().max_by_key(|(_, cost)| *cost);
    let has_failed = hunter.ledger.has_proof() || stats.suppressed > 0;
    searches.journal.explorer = furthest.filter(|(explorer, _)| explorer.progress().failed == 0 && !has_failed);
    // A hunt that continued this one would not see the other output again.
    let may_continue = stats.record.is_none_or(|record| record.has_checked_output);
    let has_footprint = was_cut || runner.deadlines.is_in_suite && stage.runs() > 0;
    let first = &runner.baseline.run.records;
    let searched = Searched {
        was_cut,
        is_empty: stage.runs() == 0,
        functions: searches
            .journal
            .edges
            .values()
            .map(|(code, _)| code.functions)
            .collect(),
        spent: purse.spent_cost(),
        share: (purse.remaining().map(|left| left + purse.spent_cost()))
            .filter(|_| coverage.is_budget_spent || !was_cut),
        footprint: has_footprint.then(|| footprints.footprint_of_runs(stage)).flatten(),
        journal: searches.journal.into_saved_journal().filter(|_| may_continue),
        generated: (!first.generated.messages.is_empty()).then(|| first.clone()),
        first_finding: hunter.proofs.first_finding,
    };
    (hunt, searched)
}
