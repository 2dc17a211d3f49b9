//! `deadheat merge`: combines the stores of findings that the shards of a run have written into one store and one report.

use super::arguments::groups::{Completeness, Output};
use super::output;
use super::refusal::{failed, misused};
use clap::Args;
use deadheat_campaign::report::{Format, Report, Verdict, exit};
use deadheat_campaign::shard::job::Work;
use deadheat_campaign::shard::merge::{self, MergedShards};
use std::path::PathBuf;
use std::process::ExitCode;

/// The end of `deadheat merge --help`.
pub const MERGE_AFTER_HELP: &str = "\
Examples:

  deadheat test build --shard 1/2 --store shards/1      on one machine
  deadheat test build --shard 2/2 --store shards/2      on another
  deadheat merge --store .deadheat shards/1 shards/2    or: ... shards
  deadheat merge shards --format junit -o deadheat.xml

The order of the stores does not matter, and merging again changes nothing. A bug that
several shards found is one finding, and `deadheat replay` finds it in the merged store.

Exit status: 0 no bug proven, 1 at least one bug proven, 2 wrong usage, 3 the stores do
not belong together, a shard is missing, damaged or failed, or (with --require-complete)
a shard is incomplete.";

/// Arguments of `merge`.
#[derive(Debug, Args)]
pub struct Merge {
    /// The stores of the shards, or directories that hold them
    #[arg(required = true, value_name = "STORE")]
    stores: Vec<PathBuf>,
    /// Directory of the merged store
    #[arg(long, value_name = "DIR", default_value = ".deadheat")]
    store: PathBuf,
    /// For a scan: list all warnings, not only the confident ones
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    completeness: Completeness,
    #[command(flatten)]
    output: Output,
}

/// `deadheat merge`.
pub fn merge(mut arguments: Merge) -> ExitCode {
    if let Err(refusal) = output::check(&arguments.output) {
        return misused(&refusal);
    }
    arguments.output.suspected |= arguments.all;
    match merge::merge_stores(&arguments.store, &arguments.stores) {
        Ok(merged) => print_merged_report(merged, &arguments.output, arguments.completeness),
        Err(error) => failed(&error),
    }
}

/// Writes the report of a merge as the command of its shards would, and gives the exit status.
pub fn print_merged_report(mut merged: MergedShards, output: &Output, completeness: Completeness) -> ExitCode {
    output::count_timing(&mut merged.hunt.report, output);
    match merged.work {
        Work::Tests => output::tested(&merged.hunt, output, completeness, false),
        Work::Inputs | Work::Seeds => output::hunted(&merged.hunt, output, completeness, None),
        Work::Files => {
            let is_lacking = completeness.require_complete && !merged.hunt.report.stats.remaining.is_empty();
            let status = print_scan(merged.hunt.report, output, output.suspected);
            match merged.hunt.trouble {
                Some(trouble) if status == ExitCode::SUCCESS => failed(&trouble),
                None if status == ExitCode::SUCCESS && is_lacking => ExitCode::from(exit::FAILED),
                _ => status,
            }
        }
    }
}

/// Writes the report of a scan's shards. Without `all`, a list for people has only the confident warnings.
pub fn print_scan(report: Report, output: &Output, all: bool) -> ExitCode {
    let lists_all = all || output.format == Format::Json || output.fail_on.0 == Verdict::Suspected;
    let output = Output {
        suspected: true,
        ..output.clone()
    };
    output::scanned(&if lists_all { report } else { report.default_list() }, &output)
}
