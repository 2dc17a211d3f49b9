//! The exit status of a command that reports findings.

use crate::completeness::Remaining;
use crate::document::Report;
use crate::stats::Stats;
use deadheat_model::Verdict;

/// Nothing that counts was found.
pub const NOTHING: u8 = 0;
/// At least one finding that counts.
pub const FOUND: u8 = 1;
/// Wrong usage.
pub const USAGE: u8 = 2;
/// deadheat could not do the job.
pub const FAILED: u8 = 3;

/// The status for a report: findings with at least the verdict `fail_on` count. A job that was
/// interrupted before it found anything is not done, and neither is one in which a run failed without a proof.
pub fn status(report: &Report, fail_on: Verdict, interrupted: bool) -> u8 {
    let has_failed = report.stats.remaining.iter().any(Remaining::is_unproven_failure);
    match (report.findings.iter().any(|finding| finding.counts_as() >= fail_on), interrupted || has_failed) {
        (false, false) => NOTHING,
        (false, true) => FAILED,
        _ => FOUND,
    }
}

/// The status under `--require-complete`: an incomplete hunt that found nothing has not done its job.
pub fn if_complete(status: u8, complete: bool, required: bool) -> u8 {
    if status == NOTHING && required && !complete {
        FAILED
    } else {
        status
    }
}

/// The status if some test, or with `all` every test, is required to be exhaustive. A shard answers for its own part.
pub fn if_exhaustive(status: u8, stats: &Stats, all: bool) -> u8 {
    let is_lacking = stats.remaining.iter().any(|left| matches!(left, Remaining::NotExhaustive { .. }));
    let falls_short = !stats.complete.get() || stats.executions.is_some_and(|executions| executions.shortfall.is_some());
    if_complete(status, !(is_lacking || all && falls_short), true)
}

/// The status under `--exit-code`.
pub fn with_code(status: u8, found: u8) -> u8 {
    if status == FOUND { found } else { status }
}

/// The verdict from which on a finding counts, by name, and whether the confident warnings of a scan count too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Threshold(pub Verdict, pub bool);

impl Threshold {
    /// The [`status`] of a report under this threshold.
    pub fn status(self, report: &Report, interrupted: bool) -> u8 {
        match self.1 && report.findings.iter().any(|finding| finding.confident) {
            true => FOUND,
            false => status(report, self.0, interrupted),
        }
    }
}

impl std::str::FromStr for Threshold {
    type Err = String;

    fn from_str(name: &str) -> Result<Threshold, String> {
        match name {
            "suspected" => Ok(Threshold(Verdict::Suspected, false)),
            "timing" => Ok(Threshold(Verdict::Timing, false)),
            "confident" => Ok(Threshold(Verdict::Real, true)),
            "real" => Ok(Threshold(Verdict::Real, false)),
            "harmful" => Ok(Threshold(Verdict::Harmful, false)),
            other => Err(format!(
                "unknown verdict `{other}`; verdicts are suspected, timing, confident, real, harmful"
            )),
        }
    }
}
