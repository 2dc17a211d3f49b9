//! `cargo deadheat reproduce`: prints the calls of a generated test's finding as a plain Rust test, and tries that test without deadheat.

use super::refusal::failed;
use crate::driver::rust::cargo::Cargo;
use clap::Parser;
use deadheat_campaign::Store;
use deadheat_campaign::report::reading::printable_lines;
use deadheat_campaign::report::text_file;
use deadheat_campaign::session::test_suite::stored;
use std::error::Error;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

/// Print the scenario of a finding in a generated test as a test that needs only std and the library, and try it without deadheat
#[derive(Debug, Parser)]
#[command(name = "cargo deadheat reproduce", max_term_width = 100)]
struct Reproduce {
    /// The finding, such as F1
    id: String,
    /// The store that has it [default: that of cargo deadheat test]
    #[arg(long, value_name = "DIR")]
    store: Option<PathBuf>,
    /// Only print the test
    #[arg(long)]
    no_trial: bool,
    /// Do not download dependencies for the trial
    #[arg(long)]
    offline: bool,
}

pub(super) fn run(arguments: &[OsString]) -> ExitCode {
    let parsed = Reproduce::parse_from([OsString::from("cargo deadheat reproduce")].iter().chain(arguments));
    print_and_try_reproducer(parsed).map_or_else(|error| failed(&error.to_string()), |()| ExitCode::SUCCESS)
}

fn print_and_try_reproducer(arguments: Reproduce) -> Result<(), Box<dyn Error>> {
    let directory = match arguments.store {
        Some(directory) => directory,
        None => Cargo::find(&[])?.store(),
    };
    let store = Store::read(&directory)?;
    store.check()?;
    let (report, id) = (stored::report(&store, &directory)?, &arguments.id);
    let finding = report
        .findings
        .iter()
        .find(|finding| finding.id.eq_ignore_ascii_case(id));
    let finding = finding.ok_or_else(|| format!("there is no finding {id} in {}", directory.display()))?;
    let scenario = finding.scenario.as_ref();
    let scenario = scenario.ok_or_else(|| format!("{id} was not found by a generated test"))?;
    let source = scenario.source.as_ref().filter(|source| source.file.ends_with(".rs"));
    let source = source.ok_or_else(|| format!("the Rust source of {id}'s test is not known; run the test again"))?;
    // Cargo names files from the root of the workspace.
    let here = std::env::current_dir()?;
    let file = here
        .ancestors()
        .map(|root| root.join(&source.file))
        .find(|file| file.is_file());
    let file = file.ok_or_else(|| format!("{} is not in this workspace", source.file))?;
    let text = text_file::read(&file, text_file::LIST_LIMIT)?;
    let test = deadheat_reproducer::generate_reproducer(&text, source.line, scenario)?;
    anstream::println!("{}", printable_lines(test.trim_end()));
    if !arguments.no_trial {
        let manifest = file
            .ancestors()
            .map(|package| package.join("Cargo.toml"))
            .find(|path| path.is_file());
        let manifest = manifest.ok_or_else(|| format!("{} is in no package", source.file))?;
        anstream::eprintln!("deadheat: trying the test with plain `cargo test`");
        let trial = deadheat_reproducer::build_and_run_reproducer(&manifest, &test, arguments.offline)?;
        anstream::eprintln!("{}", printable_lines(&trial.to_string()));
    }
    Ok(())
}
