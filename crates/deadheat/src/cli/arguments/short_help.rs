//! The help that `-h` prints: the common options of a command, on one screen of 80 columns and 24 lines.

use clap::{Arg, ArgMatches, Command};
use std::ffi::OsString;

/// The options that `-h` lists for each command, by their ids. Commands that are not here have few options.
const SHORT_HELP_OPTIONS_BY_COMMAND: [(&str, &str); 14] = [
    (
        "test",
        "command filter effort total_budget baseline concurrency_coverage format output jobs",
    ),
    (
        "hunt",
        "budget effort fail_fast explore with suppressions baseline format output jobs",
    ),
    ("flaky", "filter budget format jobs store"),
    ("launch", "budget effort baseline format output"),
    ("explore", "budget fixed most_inputs coverage export format output jobs"),
    ("select", "inputs all format output jobs"),
    ("detect", "stdin suppressions format output store"),
    ("confirm", "budget tries format output jobs store"),
    ("replay", "gdb dry_run store"),
    ("verify", "budget no_build require_complete format jobs store"),
    ("report", "all program suspected verbose format output store"),
    ("merge", "store require_complete format output"),
    ("table", "budget plain format output jobs"),
    ("scan", "all compile_commands entry baseline fail_on format output jobs"),
];

/// One-line descriptions that `-h` prints for options whose full help is longer, by the options' ids.
const SHORT_OPTION_DESCRIPTIONS: [(&str, &str); 28] = [
    ("all", "Report everything"),
    ("baseline", "Accept the findings of a JSON report"),
    ("budget", "Time limit, such as 30s or 5m"),
    ("command", "Test what this shell command starts"),
    ("compile_commands", "Scan the files of this database"),
    ("concurrency_coverage", "List functions that never ran together"),
    ("coverage", "Print the branch coverage"),
    ("dry_run", "Only print what a bundle would run"),
    ("effort", "quick, normal, thorough or exhaustive"),
    ("entry", "Any thread may call this function"),
    ("explore", "Generate further inputs"),
    ("export", "Write the inputs to this directory"),
    ("fail_fast", "Stop at the first proven finding"),
    ("fail_on", "The weakest verdict that fails"),
    ("filter", "Select tests by name"),
    ("fixed", "Do not vary these parts of the input"),
    ("format", "human, json, and others"),
    ("gdb", "Stop in gdb at the bug"),
    ("inputs", "The inputs to choose from"),
    ("jobs", "Parallel jobs; one per core by default"),
    ("no_isolation", "Run on the real file system"),
    ("plain", "Native runs of each program"),
    ("require_complete", "Fail if the search is incomplete"),
    ("store", "The directory that keeps findings"),
    ("suppressions", "A suppression file, as for TSan"),
    ("total_budget", "Time limit for the whole suite"),
    ("verbose", "Print full stacks and traces"),
    ("with", "Run this client against the program"),
];

/// Parses a command line, or prints the help or error that it asks for and exits.
pub fn matches(command: Command, words: Vec<OsString>) -> ArgMatches {
    match command.clone().try_get_matches_from(&words) {
        Err(help) if help.kind() == clap::error::ErrorKind::DisplayHelp && words.iter().any(|word| word == "-h") => {
            let shortened = with_short_help(command).mut_subcommands(with_short_help);
            shortened.get_matches_from(words)
        }
        parsed => parsed.unwrap_or_else(|error| error.exit()),
    }
}

fn with_short_help(command: Command) -> Command {
    if command.has_subcommands() {
        return command;
    }
    let name = command.get_name().rsplit(' ').next().unwrap_or_default();
    let listed = SHORT_HELP_OPTIONS_BY_COMMAND
        .iter()
        .find(|(known, _)| *known == name)
        .map(|(_, ids)| *ids);
    let notes = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let examples = notes
        .lines()
        .filter(|line| line.starts_with("  deadheat ") && line.len() <= 80);
    let examples: String = examples.take(2).map(|line| format!("{line}\n")).collect();
    let option = |option: Arg| {
        let id = option.get_id().as_str();
        let is_listed = listed.is_none_or(|ids| ids.split(' ').any(|known| known == id));
        let own = option.get_help().map(ToString::to_string).unwrap_or_default();
        let shorter = SHORT_OPTION_DESCRIPTIONS.iter().find(|(known, _)| *known == id);
        let text = shorter.map_or(own.split([';', '.']).next().unwrap_or_default(), |(_, text)| text);
        let is_hidden = !is_listed || option.is_positional() || option.is_hide_set();
        let takes_values = option.get_action().takes_values();
        let option = option.help(text.to_owned()).help_heading(None);
        option
            .hide_short_help(is_hidden)
            .hide_default_value(takes_values)
            .hide_possible_values(takes_values)
    };
    let gap = if examples.is_empty() { "" } else { "\n" };
    let command = command.mut_args(option).max_term_width(80);
    command.after_help(format!("{examples}{gap}--help has all options, and more examples."))
}
