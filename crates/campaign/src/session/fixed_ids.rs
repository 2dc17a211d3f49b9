//! Hunts again with [fixed ids](deadheat_wire::own_ids) in a program whose runs differ because it reads its process or thread id.
//!
//! Real ids come first, since the runtime cannot translate a fixed one everywhere, as in a path below `/proc`.

use super::collector::Collector;
use super::hunt::{Given, InSuite, Searched, hunt_one};
use crate::options::{Hunt, HuntError, Options};
use deadheat_confirm::Program;
use deadheat_report::{Notice, Remaining};
use std::time::Instant;

/// Whether some run of a hunt has failed.
fn has_failure(hunt: &Hunt) -> bool {
    let is_failure = |left: &Remaining| matches!(left, Remaining::NoPassingRun | Remaining::UnprovenFailures { .. });
    hunt.report.stats.remaining.iter().any(is_failure)
        || hunt.report.findings.iter().any(|finding| finding.harm.is_some())
}

/// As [`hunt_one`]. The second hunt makes one run at a time, so that no two use a name with the same id.
pub(super) fn hunt(
    program: &Program,
    options: &Options,
    collector: &Collector,
    given: Given<'_>,
) -> Result<(Hunt, Searched), HuntError> {
    let suite = given.suite.as_ref().map(InSuite::without_first_run);
    let (footprints, begun) = (given.footprints, Instant::now());
    let (first, searched) = hunt_one(program.clone(), options, collector, given)?;
    let has_time = options.budget.is_none_or(|budget| begun.elapsed() < budget / 2) && !collector.has_enough();
    if searched.wanted_id.is_none() || !has_time {
        return Ok((first, searched));
    }
    let fixed = Options {
        fixed_id: searched.wanted_id,
        jobs: 1,
        budget: options.budget.map(|budget| budget.saturating_sub(begun.elapsed())),
        ..options.clone()
    };
    let given = Given {
        journal: Default::default(),
        footprints,
        suite,
    };
    // A failure that only the fixed ids show may be their fault.
    match hunt_one(program.clone(), &fixed, collector, given) {
        Ok((mut second, mut own)) if has_failure(&first) || !has_failure(&second) => {
            second.report.stats.runs += first.report.stats.runs;
            let text = "the program's behaviour depends on its process or thread id, so its runs were given fixed ids";
            second.report.notices.push(Notice::Text(text.into()));
            (own.journal, own.spent) = (None, own.spent.max(searched.spent));
            Ok((second, own))
        }
        _ => Ok((first, searched)),
    }
}
