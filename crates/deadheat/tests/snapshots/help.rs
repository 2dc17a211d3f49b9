//! Help texts, and what is generated from them.

use super::assert_snapshot;
use crate::programs::{Place, text};
use std::process::Command;

/// These pass `--help` on to the compiler.
const COMPILERS: [&str; 3] = ["cc", "c++", "rustc"];

fn commands(place: &Place) -> Vec<String> {
    let help = place.run(&["--help"]).1;
    let groups = help.split("\n\n").filter(|group| group.contains(":\n"));
    let lines = groups.flat_map(|group| group.lines().skip(1));
    lines
        .filter_map(|line| line.split_whitespace().next())
        .map(String::from)
        .collect()
}

fn help(place: &Place, arguments: &[&str]) -> String {
    let mut tool = place.tool(arguments);
    tool.env_remove("COLUMNS")
        .env_remove("DEADHEAT_OPTIONS")
        .env_remove("TSAN_OPTIONS");
    // Without a terminal on any stream, clap wraps at 100 columns.
    let output = tool.output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    text(&output)
}

#[test]
fn every_help_text_is_as_recorded() {
    let place = Place::new("help");
    assert_snapshot("help/deadheat.txt", &help(&place, &["--help"]));
    for command in commands(&place) {
        let text = match COMPILERS.contains(&command.as_str()) {
            true => help(&place, &["help", &command]),
            false => help(&place, &[&command, "--help"]),
        };
        assert_snapshot(&format!("help/{command}.txt"), &text);
    }
}

#[test]
fn the_overview_has_every_command_and_each_short_help_fits_one_screen() {
    let place = Place::new("short-help");
    let mut commands = commands(&place);
    let page = deadheat::cli::manual::render_options_markdown();
    let mut all = Vec::from_iter(page.lines().filter_map(|line| line.strip_prefix("## ")));
    all.sort_unstable();
    commands.sort();
    assert_eq!(commands, all);
    let own = all.iter().filter(|name| !COMPILERS.contains(name) && **name != "cargo");
    let lines = own.map(|name| vec![*name, "-h"]);
    let mut texts = String::new();
    for words in lines.chain([vec!["-h"], vec!["cargo", "-h"], vec!["cargo", "test", "-h"]]) {
        let text = help(&place, &words);
        assert!(
            text.lines().count() <= 24 && text.lines().all(|line| line.len() <= 80),
            "{text}"
        );
        texts += &format!("$ deadheat {}\n{text}\n", words.join(" "));
    }
    assert_snapshot("help/short.txt", &texts);
}

#[test]
fn the_options_page_is_current() {
    assert_snapshot(
        "../../../../docs/options.md",
        &deadheat::cli::manual::render_options_markdown(),
    );
}

#[test]
fn every_command_has_a_man_page_and_is_completed() {
    let place = Place::new("manual");
    assert_eq!(place.run(&["write-manual", "share"]), (0, String::new()));
    let (status, script) = place.run(&["completions", "bash"]);
    assert!(status == 0 && !script.contains("write-manual"));
    for command in commands(&place) {
        let page = std::fs::read_to_string(place.join(&format!("share/man/man1/deadheat-{command}.1"))).unwrap();
        assert!(page.contains(".SH SYNOPSIS"), "{page}");
    }
    let complete = "source share/bash-completion/completions/deadheat; COMP_WORDS=(deadheat hunt --bud); COMP_CWORD=2; \
                    _deadheat deadheat --bud hunt; echo ${COMPREPLY[@]}";
    let mut bash = Command::new("bash");
    let output = bash
        .args(["-c", complete])
        .current_dir(place.join("."))
        .output()
        .unwrap();
    assert_eq!(text(&output), "--budget\n");
}
