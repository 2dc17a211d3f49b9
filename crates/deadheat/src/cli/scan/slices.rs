//! Splits a static scan into slices of the input files, for `--core`, `--shard` and `--engine slurm`.

use super::Scan;
use crate::cli::arguments::groups::Completeness;
use crate::cli::refusal::Refusal;
use crate::cli::sharding::{Request, Share};
use deadheat_campaign::report::document;
use deadheat_campaign::report::stats::Stats;
use deadheat_campaign::report::{Report, Trouble};
use deadheat_campaign::scan::slices::SlicedScanFiles;
use deadheat_campaign::scan::{Linked, ReadOptions};
use deadheat_campaign::shard::job::{Whole, Work};
use deadheat_campaign::{Hunt, store};
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::time::Instant;

/// The part of the input files that this process scans as one shard.
pub(super) struct ScanShardSlice {
    share: Share,
    begun: Instant,
    /// Whether the slice has no files, because there are more shards than files and no `--core` files.
    is_empty: bool,
}

/// Reads the `--core` files, and either this process's slice of the other files or all of them. Returns `Break` with the exit status if
/// Slurm jobs have done the scan.
pub(super) fn read(
    scan: &Scan,
    options: &ReadOptions,
) -> Result<ControlFlow<ExitCode, (Linked, Option<ScanShardSlice>)>, Refusal> {
    let failed = |error: &dyn std::fmt::Display| Refusal::Failed(error.to_string());
    if let Some(missing) = scan.core.iter().find(|path| !path.exists()) {
        return Err(Refusal::Usage(format!(
            "--core {}: it does not exist",
            missing.display()
        )));
    }
    let begun = Instant::now();
    let mut files = SlicedScanFiles::list_and_partition(&scan.inputs, &scan.compile_commands, &scan.core)
        .map_err(|error| failed(&error))?;
    if files.core.is_empty() && files.others.is_empty() {
        return Err(failed(&"there is no object or bitcode file in what was named"));
    }
    let mut output = scan.output.clone();
    output.suspected = scan.all;
    let request = Request {
        store: scan.store.clone().unwrap_or(store::DIRECTORY.into()),
        is_default_store: scan.store.is_none(),
        stdin: &[],
        enough: None,
        output: &output,
        completeness: Completeness {
            require_complete: scan.require_complete,
            ..Completeness::default()
        },
    };
    let whole = || Whole::from_scan_files(&files.core, &files.others);
    let share = match scan.sharding.begin(Work::Files, whole, &request)? {
        ControlFlow::Continue(share) => share,
        ControlFlow::Break(status) => return Ok(ControlFlow::Break(status)),
    };
    let slice = share.map(|share| {
        files.others = share.part.select(std::mem::take(&mut files.others));
        let is_empty = files.core.is_empty() && files.others.is_empty();
        ScanShardSlice { share, begun, is_empty }
    });
    let linked = files.read_and_link(&scan.compile_commands, options);
    Ok(ControlFlow::Continue((linked.map_err(|error| failed(&error))?, slice)))
}

impl ScanShardSlice {
    /// Ends this shard of a static scan: combines the reports of its programs into one, stores that or the scan's error for a later merge,
    /// and prints the report.
    pub fn finish(self, reports: Result<Vec<(String, Report)>, String>, scan: &Scan) -> ExitCode {
        let mut hunt = Hunt::of(Report {
            version: document::VERSION,
            program: document::Program::default(),
            findings: Vec::new(),
            stats: Stats::default(),
            notices: Vec::new(),
            tests: Vec::new(),
        });
        let error = reports.as_ref().err().filter(|_| !self.is_empty).cloned();
        hunt.trouble = error.clone().map(Trouble::Error);
        for (_, report) in reports.unwrap_or_default() {
            hunt.report.findings.extend(report.findings);
            hunt.report.notices.extend(report.notices);
            hunt.report.stats.take_in(report.stats);
        }
        for (number, finding) in (1..).zip(&mut hunt.report.findings) {
            finding.id = format!("F{number}");
        }
        hunt.report.stats.seconds = self.begun.elapsed().as_secs_f64();
        match (self.share.finish(&mut hunt), error) {
            (Err(refusal), _) => refusal.exit(),
            (_, Some(error)) => Refusal::Failed(error).exit(),
            _ => crate::cli::merge::print_scan(hunt.report, &scan.output, scan.all),
        }
    }
}
