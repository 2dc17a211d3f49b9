//! Prepares one hunt, and hands its results to the session.

use super::findings::Findings;
use super::first_runs::{Basis, DEFAULT_TIMEOUT, FirstRuns};
use super::hunter::Hunter;
use super::search_runs::SearchRuns;
use super::subject::{Deadlines, Log, Subject};
use crate::findings::concurrency;
use crate::options::{Extent, Hunt, HuntError, Options, ablated};
use crate::predict::detection::Detection;
use crate::program::footprint::{Footprint, Footprints};
use crate::progress::Progress;
use crate::search::edge_codes::EdgeCodes;
use crate::search::journal::Journal;
use crate::session::collector::Collector;
use crate::store::Store;
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::{Baseline, Host, Program, Stage, StageOptions};
use deadheat_model::Verdict;
use deadheat_planner::ablation::VARIABLE;
use deadheat_planner::{Cost, Purse, Settings};
use deadheat_report::{Notice, Trouble};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

/// What a hunt starts from.
pub(in crate::session) struct Given<'a> {
    /// The search to continue.
    pub journal: Journal,
    pub footprints: &'a Footprints,
    pub suite: Option<InSuite<'a>>,
}

/// What a suite gives to the hunt of one test.
pub(in crate::session) struct InSuite<'a> {
    pub host: Arc<Host>,
    /// The test's first run, if it can be used.
    pub first: Option<Detection>,
    /// The end of the total budget. Only that stops the first run and the proofs.
    pub deadline: Option<Instant>,
    /// What its search may cost, if it has a price.
    pub share: Option<Cost>,
    pub codes: &'a EdgeCodes<'a>,
    /// The hashes of the functions at the edges of the test's last search. Other edges are tested first.
    pub earlier_functions: HashSet<u64>,
    /// The fingerprints of the findings that other tests have explained.
    pub known: HashSet<String>,
}

/// What a hunt leaves for other tests and for the cache.
#[derive(Debug, Default)]
pub(in crate::session) struct Searched {
    /// The budget, an interrupt or a time limit kept it from doing all its work.
    pub was_cut: bool,
    /// It made no run of its own, so it has nothing to add to the cache.
    pub is_empty: bool,
    pub journal: Option<Journal>,
    /// Of all its runs. It is made only for a suite, or if the hunt was cut.
    pub footprint: Option<Footprint>,
    /// The hashes of the functions at its edges.
    pub functions: Vec<u64>,
    /// What its search has cost.
    pub spent: Cost,
    /// What it was allowed to cost, unless something else has ended it.
    pub share: Option<Cost>,
    /// The records of its first run, if that has described generated tests.
    pub generated: Option<deadheat_confirm::Records>,
    /// When the hunt of a suite's test proved its first real finding, and the number of schedules that it had checked by then.
    pub first_finding: Option<(Instant, u32)>,
}

/// Hunts in one program with one input.
pub(in crate::session) fn hunt_one(
    mut program: Program,
    options: &Options,
    collector: &Collector,
    given: Given<'_>,
) -> Result<(Hunt, Searched), HuntError> {
    let begun = Instant::now();
    let build = program.check()?;
    let input = options.input(&program)?;
    let (options, unusable_suppressions) = options.with_suppressions_of(&program)?;
    let directory = options.store_directory(&program);
    if let Extent::Confirm(labels) = &options.extent {
        super::stored::known(&Store::read(&directory)?, &input, labels)?;
    }
    let store = match options.store_is_locked {
        true => Store::join(&directory)?,
        false => Store::open(&directory)?,
    };
    // The scenario is no part of the input.
    let scenario = options.scenario.iter().flat_map(|scenario| scenario.values.clone());
    program.chosen.values.extend(scenario);
    let (mut suite, no_codes) = (given.suite, EdgeCodes::default());
    let stage_options = StageOptions {
        host: suite.as_ref().map(|suite| suite.host.clone()),
        ..options.stage(DEFAULT_TIMEOUT)
    };
    let stage = Stage::new(program, stage_options)?;
    stage.serve_at_once();
    let mut rules = rules(&options);
    let first = suite.as_ref().and_then(|suite| suite.first.as_ref());
    rules.plan.extension.third.has_harness_thread =
        first.is_some_and(|first| first.plan.extension.third.has_harness_thread);
    let subject = Subject {
        options: &options,
        collector,
        store: &store,
        input: &input,
        progress: Progress::new(options.quiet),
        baseline: Baseline::assumed(stage.executor(), &Default::default()),
        stage,
        rules,
        first_runs: FirstRuns::default(),
        endless: None,
        deadlines: Deadlines {
            begun: suite.is_none().then_some(begun),
            total: suite.as_ref().and_then(|suite| suite.deadline),
            current: None,
            is_in_suite: suite.is_some(),
        },
        suppressed: Default::default(),
        known: suite
            .as_mut()
            .map(|suite| std::mem::take(&mut suite.known))
            .unwrap_or_default()
            .into(),
        shows_known: Default::default(),
        share: suite.as_ref().and_then(|suite| suite.share),
        log: Log::default(),
    };
    subject.note_all(store.warnings.iter().cloned().map(Notice::Text));
    subject.note_all(unusable_suppressions);
    subject.note_all(ablated().map(|_| {
        Notice::Text(format!("{VARIABLE} has turned a part of the search off, so this hunt may miss bugs."))
    }));
    subject.note_all(subject.stage.isolation.limits().map(Notice::Text));
    subject.note_all((!build.debug).then_some(Notice::NoDebugInformation));
    let (first, share, runs) = match suite {
        Some(suite) => {
            let runs = SearchRuns::new(given.journal, suite.codes, Some(suite.earlier_functions));
            (suite.first, suite.share, runs)
        }
        None => (None, None, SearchRuns::new(given.journal, &no_codes, None)),
    };
    let (findings, settings) = (
        Findings::new(&options, subject.share.is_some()),
        settings(&options, &subject.rules),
    );
    let mut hunter = Hunter::new(subject, findings, runs, settings, Purse::new(share));
    hunter.run(first)?;
    conclude(hunter, begun, given.footprints)
}

fn rules(options: &Options) -> Rules {
    let mut rules = Rules::new(options.seed);
    rules.switch = options.switch;
    rules.plan.extension.second.max_steps = options.max_directed_steps;
    rules.tries = options.tries.unwrap_or(rules.tries);
    if let Some(runs) = options.runs {
        (rules.tries, rules.early) = (runs.max(1), false);
    }
    rules
}

fn settings(options: &Options, rules: &Rules) -> Settings {
    Settings {
        effort: options.effort,
        seed: options.seed,
        switch: options.switch,
        tries: rules.tries,
        has_fixed_tries: options.runs.is_some() || options.tries.is_some(),
        max_optional_runs: options.runs.into_iter().chain(options.walks).min(),
        memory_model: options.memory_model,
        max_spurious: options.max_spurious,
        shard: options.shard,
        earlier_quiet: options.earlier.barren,
        earlier_places: options.earlier.places.iter().copied().collect(),
        ablated: ablated(),
    }
}

fn conclude(mut hunter: Hunter<'_>, begun: Instant, footprints: &Footprints) -> Result<(Hunt, Searched), HuntError> {
    match hunter.subject.first_runs.basis {
        Basis::Nothing if hunter.subject.interrupted() => return Err(HuntError::Interrupted),
        Basis::Nothing => return Err(HuntError::Spent),
        _ => hunter.subject.set_deadline(false),
    }
    let (search, explorer) = (hunter.outcome(), hunter.take_explorer());
    let Hunter {
        mut subject,
        findings,
        mut runs,
        times,
        purse,
        first_finding,
        ..
    } = hunter;
    let (concluding, failed_tries) = (Instant::now(), findings.races.failed_tries);
    let (mut hunt, phase) = findings.conclude(&mut subject, &search)?;
    if hunt
        .report
        .findings
        .iter()
        .any(|found| found.verdict >= Verdict::Timing)
    {
        let proving = (times.proving + concluding.elapsed()).saturating_sub(failed_tries);
        hunt.report.stats.proving_seconds = proving.as_secs_f64();
    }
    let (stats, stage, input) = (&mut hunt.report.stats, &subject.stage, subject.input);
    // A suite measures each of its tests by itself, also those that need no hunt.
    if subject.options.measures_concurrency && !subject.deadlines.is_in_suite {
        // The hunt's own budget may be used up.
        stage.set_deadline(subject.deadlines.total);
        let usual = &subject.rules.plan.extension;
        stats.concurrency = Some(concurrency::measure(
            stage,
            &phase.sites,
            usual.ending,
            usual.third.has_harness_thread,
        ));
    }
    (stats.seconds, stats.search.schedules_reused) = (begun.elapsed().as_secs_f64(), runs.journal.recalled);
    (stats.detecting_seconds, stats.exploring_seconds) = (times.detecting.as_secs_f64(), times.random.as_secs_f64());
    stats.confirming_seconds = (stats.seconds - stats.detecting_seconds - times.baseline.as_secs_f64()).max(0.0);
    if let Err(error) = subject
        .store
        .save_hunt(input.program, input.hash(), stage.runs(), stats.seconds)
    {
        hunt.trouble.get_or_insert_with(|| Trouble::of(error));
    }
    let was_cut = !search.progress.is_finished || stats.inconclusive > 0;
    // After a failure, the next hunt must find it again.
    runs.journal.explorer = explorer.filter(|(explorer, _)| explorer.progress().failed == 0);
    // A hunt that continued this one would not see the other output again.
    let may_continue = stats.record.is_none_or(|record| record.has_checked_output);
    let has_footprint = was_cut || subject.deadlines.is_in_suite && stage.runs() > 0;
    let first = &subject.baseline.run.records;
    let searched = Searched {
        was_cut,
        is_empty: stage.runs() == 0,
        functions: runs.journal.edges.values().map(|(code, _)| code.functions).collect(),
        spent: purse.spent(),
        share: (purse.left().map(|left| left + purse.spent())).filter(|_| search.has_had_share || !was_cut),
        footprint: has_footprint.then(|| footprints.of(stage)).flatten(),
        journal: runs.journal.finish().filter(|_| may_continue),
        generated: (!first.generated.messages.is_empty()).then(|| first.clone()),
        first_finding,
    };
    Ok((hunt, searched))
}
