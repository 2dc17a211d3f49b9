//! Searches generated tests. In a normal run such a test only describes its operations; its scenarios (concurrent calls) are searched here.
//!
//! The search of a scenario is cheap and proves nothing. When a run shows a possible bug (a *lead*), the scenario is shrunk, and a normal
//! hunt tries to prove it. Scenarios have a search of their own because the runs that every hunt makes would cost more than all executions
//! of most scenarios.
//!
//! The scenario is a part of the run's plan, so findings belong to the test's own input, and replay like any other.

mod blocking;
mod driver;
mod lead;
mod leads;
mod omissions;
mod searcher;

use super::collector::FindingCollector;
use super::hunt::{Given, Searched, hunt_one};
use crate::options::{Extent, Hunt, HuntError, Options};
use deadheat_confirm::{GeneratedTest, Program, Stage, StageOptions};
use deadheat_planner::Effort;
use deadheat_report::Remaining;
use deadheat_report::completeness;
use deadheat_report::notice::{DefaultScheduleNotice, GeneratedTestNotice, Notice};
use deadheat_wire::scenario::{self, Values};
use driver::GeneratedTestDriver;
use std::time::{Duration, Instant};

/// The time limit of one run of a scenario (a set of concurrent calls in a generated test), unless the user gives one.
const DEFAULT_SCENARIO_RUN_TIMEOUT: Duration = Duration::from_secs(20);

/// Searches one program with one input for bugs, and then the scenarios (sets of concurrent calls) of its generated tests, if it has any.
pub(super) fn hunt_program_and_scenarios(
    program: Program,
    options: &Options,
    collector: &FindingCollector,
    given: Given<'_>,
) -> Result<(Hunt, Searched), HuntError> {
    let (footprints, suite) = (given.footprints, given.suite.as_ref());
    let (host, total_deadline) = suite
        .map(|suite| (suite.host.clone(), suite.deadline))
        .unwrap_or_default();
    // A thorough search would use up the budget on the threads of the test harness.
    let only_describes = options.previous_run.as_ref().is_some_and(|first| first.only_describes);
    let outer = (only_describes && options.effort == Effort::Thorough).then(|| Options {
        effort: Effort::Normal,
        ..options.clone()
    });
    let (mut hunt, mut searched) = hunt_one(program.clone(), outer.as_ref().unwrap_or(options), collector, given)?;
    if outer.is_some() {
        hunt.report.stats.effort = Some(completeness::Effort::Thorough);
    }
    let Some(records) = searched.generated.take().filter(|_| options.extent == Extent::Hunt) else {
        return Ok((hunt, searched));
    };
    hunt.report
        .notices
        .retain(|notice| *notice != Notice::Baseline(DefaultScheduleNotice::SingleThreaded));
    // The cache would know only the code that describes the tests.
    (searched.journal, searched.footprint) = (None, None);
    let stats = &mut hunt.report.stats;
    (stats.executions, stats.scenarios) = (None, Some(Default::default()));
    let stage_options = StageOptions {
        client: None,
        oracle: Default::default(),
        host: Some(host),
        ..options.stage(DEFAULT_SCENARIO_RUN_TIMEOUT)
    };
    let mut stage = Stage::new(program, stage_options)?;
    stage.know_modules(&records.modules);
    stage.leave_network(&records);
    stage.enable_forking_at_test_start(&records);
    let was_refused = |values: &Values| scenario::is_harness_thread_disabled(values);
    let is_in_harness = options
        .previous_run
        .as_ref()
        .is_some_and(|first| first.harness_threads > 0);
    let has_harness_thread =
        records.started_threads() > 0 && (is_in_harness || options.first_scenario.as_ref().is_some_and(was_refused));
    for (number, description) in (0..).zip(records.generated.test_descriptions()) {
        let Some(description) = description else {
            hunt.report.notices.push(GeneratedTestNotice::OtherVersion.into());
            Remaining::Error.merge_into(&mut hunt.report.stats.remaining);
            continue;
        };
        let (begun, budget) = (
            Instant::now(),
            options
                .scenario_budget
                .or(options.budget)
                .filter(|_| options.runs.is_none()),
        );
        let deadline = budget
            .and_then(|budget| begun.checked_add(budget))
            .into_iter()
            .chain(total_deadline)
            .min();
        stage.set_deadline(deadline);
        let test = GeneratedTest {
            number,
            has_harness_thread,
            description,
        };
        GeneratedTestDriver::new(&stage, &test, options, collector, footprints, &mut hunt).search_all_scenarios()?;
        hunt.report.stats.seconds += begun.elapsed().as_secs_f64();
    }
    let stats = &mut hunt.report.stats;
    stats.runs += stage.runs();
    if let Some(record) = stats.record {
        stats.decide_completeness(record, stats.remaining.clone());
    }
    hunt.interrupted |= stage.interrupted();
    hunt.report.sort();
    Ok((hunt, searched))
}
