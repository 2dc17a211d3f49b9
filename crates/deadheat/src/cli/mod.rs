//! The command line: what the user asks for, handed to the crates that do it.
//!
//! Exit status everywhere: 0 nothing real, 1 a real finding, 2 wrong usage, 3 the job could not be done.

mod arguments;
mod bundle;
pub mod cargo;
mod combinations;
mod commands;
mod config;
mod doctor;
mod duration;
mod exploring;
mod hunting;
mod interrupt;
mod last_store;
pub mod manual;
mod merge;
mod new_test;
mod reproduce;
mod output;
mod project;
mod provenance;
mod python;
mod refusal;
mod replay;
mod report;
mod scan;
mod selecting;
mod sharding;
mod slurm;
mod stdin;
mod table;
mod test;
mod tsan_options;
mod variables;
mod verify;

use refusal::{failed, misused};
use crate::driver;
use arguments::{overview, short_help};
use commands::{Command, Deadheat};
use clap::{CommandFactory, FromArgMatches};
use std::ffi::OsString;
use std::process::ExitCode;

/// Runs the command that the arguments name.
pub fn main() -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().collect();
    // A build command takes any argument, so it is told apart before the command line is parsed.
    if arguments.get(1).is_some_and(|a| a == "build") && !arguments.get(2).is_some_and(|a| a == "--help" || a == "-h") {
        return driver::build(&arguments[2..]);
    }
    let matches = short_help::matches(overview::with_groups(Deadheat::command()), arguments);
    let checked = matches
        .subcommand()
        .map(|(name, options)| combinations::check(name, options));
    let notices = match checked.transpose() {
        Ok(notices) => notices.unwrap_or_default(),
        Err(refusal) => return misused(&refusal),
    };
    let parsed = Deadheat::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    match parsed.command {
        Command::Hunt(hunt) => {
            let has_budget = matches
                .subcommand()
                .is_some_and(|(_, hunt)| combinations::is_given(hunt, "budget"));
            hunting::hunt(hunt, has_budget, notices)
        }
        Command::Test(test) => test::test(test, notices),
        Command::Flaky(flaky) => test::flaky::flaky(flaky),
        Command::Launch(launch) => test::launch::launch(launch, notices),
        Command::Explore(explore) => hunting::explore(explore, notices),
        Command::Detect(detect) => hunting::detect(detect, notices),
        Command::Select(select) => selecting::select(select),
        Command::Confirm(confirm) => hunting::confirm(confirm, notices),
        Command::Replay(replay) => replay::replay(replay),
        Command::Bundle(bundle) => bundle::bundle(bundle),
        Command::Verify(verify) => verify::verify(verify),
        Command::Report(report) => report::report(report),
        Command::Merge(merge) => merge::merge(merge),
        Command::SlurmTask { directory } => slurm::task::run(&directory),
        Command::Table(table) => table::table(table, &notices),
        Command::Scan(scan) => scan::scan(scan),
        Command::Doctor => doctor::doctor(),
        Command::Completions { shell } => manual::print_completions(shell),
        Command::WriteManual { directory } => match manual::write(&directory) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => failed(&format!("cannot write to {}: {error}", directory.display())),
        },
        Command::Cc { arguments } => driver::compile(driver::Language::C, &arguments),
        Command::Cxx { arguments } => driver::compile(driver::Language::Cxx, &arguments),
        Command::Rustc { arguments } => driver::rust::compile(&arguments),
        Command::Cargo { arguments } => cargo::main(&arguments),
        Command::Build { arguments } => driver::build(&arguments),
    }
}
