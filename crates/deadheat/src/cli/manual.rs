//! What is generated from the definitions of the commands: man pages, completion scripts and `docs/options.md`.

use super::commands::Deadheat;
use clap::{Arg, Command, CommandFactory};
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

/// Where each shell looks for completions, below `share`.
const COMPLETION_SCRIPT_PATHS: [(Shell, &str); 3] = [
    (Shell::Bash, "bash-completion/completions/deadheat"),
    (Shell::Zsh, "zsh/site-functions/_deadheat"),
    (Shell::Fish, "fish/vendor_completions.d/deadheat.fish"),
];

const OPTIONS_PAGE_HEAD: &str = "\
# Commands and options

<!-- Generated from the command line's definition. To update: DEADHEAT_UPDATE=1 cargo test --workspace --test integration snapshots -->

`deadheat help COMMAND` and `man deadheat-COMMAND` have the same text.
";

fn built_root_command() -> Command {
    let mut root = Deadheat::command().disable_help_subcommand(true);
    root.build();
    root
}

fn visible_commands(root: &Command) -> impl Iterator<Item = &Command> {
    root.get_subcommands().filter(|command| !command.is_hide_set())
}

/// The examples and notes that a command's help prints after the options. `cargo deadheat` parses its own arguments, so clap does not know
/// its help.
fn after_help_text(command: &Command) -> Option<String> {
    match command.get_name() {
        "cargo" => Some(super::cargo::HELP.split_once("\n\n")?.1.into()),
        _ => command.get_after_help().map(ToString::to_string),
    }
}

fn completion_script(shell: Shell) -> Vec<u8> {
    // clap_complete would offer hidden commands too.
    let all = Deadheat::command();
    let visible = Command::new("deadheat").version(env!("CARGO_PKG_VERSION"));
    let mut visible = visible.subcommands(visible_commands(&all).cloned());
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut visible, "deadheat", &mut script);
    script
}

/// Runs `deadheat completions`.
pub(super) fn print_completions(shell: Shell) -> ExitCode {
    match io::stdout().write_all(&completion_script(shell)) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => super::refusal::failed(&error),
        _ => ExitCode::SUCCESS,
    }
}

/// Writes the man pages and the completion scripts to their usual places below `share`.
pub(super) fn write(share: &Path) -> io::Result<()> {
    let root = built_root_command();
    let scripts = COMPLETION_SCRIPT_PATHS.map(|(shell, path)| (share.join(path), completion_script(shell)));
    let mut files = Vec::from(scripts);
    for command in [&root].into_iter().chain(visible_commands(&root)) {
        let name = command.get_display_name().unwrap_or(command.get_name());
        files.push((share.join(format!("man/man1/{name}.1")), render_man_page(command)?));
    }
    for (path, contents) in files {
        std::fs::create_dir_all(path.parent().unwrap_or(share))?;
        std::fs::write(path, contents)?;
    }
    Ok(())
}

fn render_man_page(command: &Command) -> io::Result<Vec<u8>> {
    // clap_mangen would refill the examples, which are laid out in columns.
    let without_notes = command.clone().after_help(None::<&str>);
    let source = concat!("deadheat ", env!("CARGO_PKG_VERSION"));
    let mut page = Vec::new();
    Man::new(without_notes).source(source).render(&mut page)?;
    if let Some(notes) = after_help_text(command) {
        let mut section = Roff::new();
        section.control("SH", ["NOTES"]).control("nf", []);
        for line in notes.lines() {
            section.text([roman(line)]);
        }
        section.control("fi", []).to_writer(&mut page)?;
    }
    Ok(page)
}

/// The text of `docs/options.md`. An option that a command shares with `hunt` is described there only.
pub fn render_options_markdown() -> String {
    let root = built_root_command();
    let of_hunt: Vec<String> = root
        .find_subcommand("hunt")
        .into_iter()
        .flat_map(visible_arguments)
        .map(markdown_row_for_option)
        .collect();
    let mut page = String::from(OPTIONS_PAGE_HEAD);
    for command in visible_commands(&root) {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        let usage = command.clone().render_usage().to_string().replace("Usage: ", "");
        page += &format!("\n## {}\n\n{about}.\n\n    {usage}\n", command.get_name());
        let is_shared = |argument: &&Arg| {
            command.get_name() != "hunt"
                && !argument.is_positional()
                && of_hunt.contains(&markdown_row_for_option(argument))
        };
        let (shared, mut own): (Vec<&Arg>, Vec<&Arg>) = visible_arguments(command).partition(is_shared);
        let headings: Vec<_> = own.iter().map(|argument| argument.get_help_heading()).collect();
        own.sort_by_key(|argument| {
            let heading = argument.get_help_heading();
            (heading.is_some(), headings.iter().position(|first| *first == heading))
        });
        for group in own.chunk_by(|a, b| a.get_help_heading() == b.get_help_heading()) {
            let heading = group[0].get_help_heading().unwrap_or("Options");
            page += &format!("\n| {heading} | |\n|---|---|\n");
            page.extend(group.iter().copied().map(markdown_row_for_option));
        }
        if !shared.is_empty() {
            let names = shared.iter().filter_map(|argument| argument.get_long());
            let names: Vec<String> = names.map(|name| format!("`--{name}`")).collect();
            page += &format!("\nAs for [hunt](#hunt): {}.\n", names.join(", "));
        }
        if let Some(notes) = after_help_text(command) {
            page += &format!("\n```text\n{notes}\n```\n");
        }
    }
    page
}

fn visible_arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    let all = command.get_arguments();
    all.filter(|argument| !argument.is_hide_set() && argument.get_id() != "help")
}

fn markdown_row_for_option(argument: &Arg) -> String {
    let short = argument.get_short().map(|short| format!("`-{short}`, "));
    let mut help = argument.get_help().map(ToString::to_string).unwrap_or_default();
    if let ([default], true) = (argument.get_default_values(), argument.get_action().takes_values()) {
        help += &format!(". Default: `{}`", default.to_string_lossy());
    }
    let cells = [format!("{}`{argument}`", short.unwrap_or_default()), help];
    format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
}
