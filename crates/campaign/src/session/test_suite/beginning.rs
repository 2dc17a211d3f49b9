//! Proves the races at the beginning of a long test, before its first run is made to the end.

use super::first_run::SuiteResources;
use crate::options::{Extent, Hunt, Options};
use crate::predict::detection::Detection;
use crate::search::edge_codes::SyncEdgeSourceCodeCache;
use crate::session::hunt::{Given, InSuite, hunt_one};
use crate::suite::test_case::SuiteTest;
use deadheat_model::Verdict;
use deadheat_planner::Effort;
use std::time::Instant;

/// Runs a hunt that only proves what `probe`, a run of the test's beginning, has shown. If it proves a finding, which is reported and
/// stored at once, returns the hunt and the time of its first proof.
pub(super) fn prove_early_findings(
    test: &SuiteTest,
    options: &Options,
    common: SuiteResources<'_>,
    probe: Detection,
) -> Option<(Hunt, Instant)> {
    let options = Options {
        extent: Extent::Beginning,
        effort: Effort::Normal,
        runs: None,
        requires_exhaustive: false,
        measures_concurrency: false,
        ..options.clone()
    };
    let codes = SyncEdgeSourceCodeCache::default();
    let given = Given {
        journal: Default::default(),
        footprints: common.footprints,
        suite: Some(InSuite {
            host: common.host.clone(),
            first: Some(probe),
            is_reused: false,
            deadline: common.time_left.map(|left| Instant::now() + left),
            share: None,
            codes: &codes,
            earlier_functions: Default::default(),
            explained_findings: Default::default(),
        }),
    };
    // The whole first run meets the same error, and reports it.
    let (mut hunt, searched) = hunt_one(test.program.clone(), &options, common.collector, given).ok()?;
    common.collector.check_fail_fast(&hunt.report.findings);
    (hunt.report.notices, hunt.trouble, hunt.handed_on.sites) = Default::default();
    let proven = searched.first_finding.map_or_else(Instant::now, |(proven, _)| proven);
    (hunt.report.count(Verdict::Real) > 0).then_some((hunt, proven))
}
