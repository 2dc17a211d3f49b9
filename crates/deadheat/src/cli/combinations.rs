//! Options that have no effect in some command or combination. None of them is ignored silently.
//!
//! Conflicts that clap can express are declared in `arguments`. An option of the concolic search without `--explore` is
//! refused here. An option that a command has always accepted without using it gets a notice in the report.

use super::arguments::groups::Searching;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command};
use deadheat_campaign::report::Notice;

/// For each command, the ids of the options that it accepts but does not use.
const IGNORED_OPTIONS_BY_COMMAND: [(&str, &[&str]); 5] = [
    (
        "detect",
        &[
            "runs",
            "tries",
            "walks",
            "memory_model",
            "fail_fast",
            "seed",
            "switch",
            "effort",
            "cache",
            "no_reuse",
        ],
    ),
    ("explore", &["tries", "walks", "switch", "effort", "cache", "no_reuse"]),
    ("launch", &["concurrency_lcov"]),
    ("table", &["concurrency_lcov", "concurrency_coverage"]),
    ("confirm", &["walks", "memory_model", "cache", "no_reuse"]),
];

/// Whether the command line has this option.
pub fn is_given(matches: &ArgMatches, id: &str) -> bool {
    matches.ids().any(|known| known == id) && matches.value_source(id) == Some(ValueSource::CommandLine)
}

fn long_flag_of_option(id: &str) -> String {
    let hunt = super::arguments::Hunt::augment_args(Command::new("hunt"));
    let long = hunt
        .get_arguments()
        .find(|option| option.get_id() == id)
        .and_then(Arg::get_long);
    format!("--{}", long.unwrap_or(id))
}

/// Checks the options of a command. Returns the notices for its report, or the message that refuses it.
pub fn check(command: &str, matches: &ArgMatches) -> Result<Vec<Notice>, String> {
    if command == "hunt" && !is_given(matches, "explore") {
        let search = Searching::augment_args(Command::new("search"));
        let mut ids = search.get_arguments().map(|argument| argument.get_id().as_str());
        if let Some(id) = ids.find(|id| is_given(matches, id)) {
            return Err(format!(
                "{} is an option of the search for inputs, so it needs --explore",
                long_flag_of_option(id)
            ));
        }
    }
    let unused = |id: &str, with: String| Notice::UnusedOption {
        option: long_flag_of_option(id),
        with,
    };
    let ids = IGNORED_OPTIONS_BY_COMMAND
        .iter()
        .filter(|(name, _)| *name == command)
        .flat_map(|(_, ids)| *ids);
    let given = ids.filter(|id| is_given(matches, id));
    let mut notices: Vec<Notice> = given.map(|id| unused(id, format!("`deadheat {command}`"))).collect();
    if is_given(matches, "runs") && is_given(matches, "budget") {
        notices.push(unused("budget", long_flag_of_option("runs")));
    }
    Ok(notices)
}
