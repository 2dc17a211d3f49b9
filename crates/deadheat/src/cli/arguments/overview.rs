//! The help of `deadheat` itself: the everyday commands first, and then the others in groups.

use super::help;
use clap::Command;

const EVERYDAY_COMMANDS: [&str; 6] = ["test", "hunt", "report", "replay", "verify", "doctor"];
const OTHER_COMMANDS_BY_HEADING: [(&str, &[&str]); 5] = [
    ("Building", &["build", "cc", "c++", "rustc", "cargo"]),
    ("Suites and CI", &["flaky", "launch", "merge", "bundle"]),
    ("Inputs and static analysis", &["explore", "select", "scan"]),
    ("Single steps of a hunt", &["detect", "confirm", "table"]),
    ("Shell", &["completions"]),
];

/// Replaces clap's flat list of subcommands in the top-level help by a list that is grouped under headings.
pub fn with_groups(root: Command) -> Command {
    let described = |heading: &str, names: &[&str]| {
        let about = |name: &str| Some(root.find_subcommand(name)?.get_about()?.to_string());
        let lines = names
            .iter()
            .map(|name| format!("  {name:<13}{}\n", about(name).unwrap_or_default()));
        format!("{heading}:\n{}\n", String::from_iter(lines))
    };
    let everyday = described("Everyday commands", &EVERYDAY_COMMANDS);
    let named = OTHER_COMMANDS_BY_HEADING
        .map(|(heading, names)| format!("  {:<29}{}\n", format!("{heading}:"), names.join(", ")));
    let short = format!(
        "{everyday}Other commands:\n{}\n{}",
        named.concat(),
        help::TOP_LEVEL_HELP_FOOTER
    );
    let groups = OTHER_COMMANDS_BY_HEADING
        .map(|(heading, names)| described(heading, names))
        .concat();
    let long = format!(
        "{everyday}{groups}{}\n\n{}",
        help::TOP_LEVEL_HELP_EXAMPLES,
        help::TOP_LEVEL_HELP_FOOTER
    );
    let root = root.help_template("{about}\n\n{usage-heading} {usage}{after-help}");
    root.after_help(short).after_long_help(long)
}
