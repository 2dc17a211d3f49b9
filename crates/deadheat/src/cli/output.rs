//! Writes a report where the user wants it.

use super::arguments::groups::{Completeness, Output, Runs};
use deadheat_campaign::{Hunt, atomic_file};
use deadheat_campaign::input::shell_word;
use deadheat_campaign::report::baseline::Baseline;
use deadheat_campaign::report::coverage::Coverage;
use deadheat_campaign::report::format::{self, Format};
use deadheat_campaign::report::notice::{ShardNotice, StoreNotice};
use deadheat_campaign::report::{Notice, Report, Trouble, Verdict, exit, html};
use deadheat_campaign::report::reading::printable_lines;
use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

/// Refuses a file that could not be written later, before any work is done.
pub fn check(output: &Output) -> Result<(), String> {
    let mut directories = output.files().filter_map(|file| file.parent());
    match directories.find(|d| !d.as_os_str().is_empty() && !d.is_dir()) {
        Some(missing) => Err(format!(
            "there is no directory {} for the report; make it, or name another file: --output FILE",
            missing.display()
        )),
        None => Ok(()),
    }
}

/// Reads the report that `--baseline` names.
pub fn baseline(file: Option<&Path>) -> Result<Option<Arc<Baseline>>, String> {
    let baseline = file
        .map(Baseline::read)
        .transpose()
        .map_err(|error| error.to_string())?;
    Ok(baseline.map(Arc::new))
}

/// Refuses to write a report, which has only the new findings, over its baseline.
pub fn protect_baseline(output: &Output, baseline: Option<&Path>) -> Result<(), String> {
    let resolved = |path: Option<&Path>| path?.canonicalize().ok();
    match resolved(baseline).filter(|baseline| output.files().any(|file| resolved(Some(file)).as_ref() == Some(baseline))) {
        Some(_) => Err(
            "--output would replace the baseline with the new findings only; to renew it, run without --baseline"
                .into(),
        ),
        None => Ok(()),
    }
}

/// Whether the first proof is printed on standard error. If a machine-readable report goes to standard output, it is
/// printed only on a terminal, since a script may read both streams as one.
pub fn may_announce(quiet: bool, machine_reads_stdout: bool) -> bool {
    !quiet && (!machine_reads_stdout || std::io::stderr().is_terminal())
}

/// Writes the concurrency coverage, if a file is named. The report is still written if that fails.
pub fn concurrency(hunt: &mut Hunt, runs: &Runs) {
    let file = runs.concurrency_lcov.as_deref();
    if let Some(coverage) = &mut hunt.report.stats.concurrency {
        coverage.is_only_for_html = !runs.concurrency_coverage && file.is_none();
    }
    let lcov = || hunt.report.stats.concurrency.as_ref().map(|coverage| coverage.lcov());
    if let Some(Err(error)) = file.map(|file| write_file(file, &lcov().unwrap_or_default())) {
        hunt.trouble.get_or_insert(Trouble::Error(error));
    }
}

/// Writes the report of a session and gives the exit status.
pub fn hunted(hunt: &Hunt, output: &Output, completeness: Completeness, coverage: Option<Coverage>) -> ExitCode {
    let options = format::Options {
        coverage,
        trouble: hunt.trouble.clone(),
        replay_commands: replay_commands(&hunt.report),
        require_complete: completeness.require_complete,
        require_exhaustive: completeness.require_exhaustive,
        ..options(output, hunt.store.as_deref(), Some(&hunt.report))
    };
    conclude(hunt, output, completeness, &options)
}

/// The same for a test suite, whose lines may be printed already.
pub fn tested(hunt: &Hunt, output: &Output, completeness: Completeness, tests_printed: bool) -> ExitCode {
    let options = format::Options {
        tests_printed,
        replay_commands: replay_commands(&hunt.report),
        require_complete: completeness.require_complete,
        require_exhaustive: completeness.require_exhaustive,
        ..options(output, hunt.store.as_deref(), Some(&hunt.report))
    };
    conclude(hunt, output, completeness, &options)
}

/// The same for a launched test, whose standard output belongs to its harness. `junit` is where the harness expects its report.
pub fn launched(hunt: &Hunt, output: &Output, completeness: Completeness, junit: Option<&Path>) -> ExitCode {
    let options = format::Options {
        replay_commands: replay_commands(&hunt.report),
        require_complete: completeness.require_complete,
        require_exhaustive: completeness.require_exhaustive,
        ..options(output, hunt.store.as_deref(), Some(&hunt.report))
    };
    list_kept_variables(hunt.store.as_deref(), output);
    let write = |format, to: &mut dyn Write| format::write_to(&hunt.report, format, &options, to);
    let written = print(&mut anstream::stderr(), &|to| write(Format::Human, to))
        .and(output.output.as_ref().map_or(Ok(()), |_| deliver(&|to| write(output.format, to), output)))
        .and(junit.map_or(Ok(()), |file| write_file(file, &format::write(&hunt.report, Format::Junit, &options))))
        .and(further(&hunt.report, output, &options));
    status_of(hunt, output, completeness, written)
}

fn conclude(hunt: &Hunt, output: &Output, completeness: Completeness, options: &format::Options) -> ExitCode {
    list_kept_variables(hunt.store.as_deref(), output);
    // A suite's text report has its trouble among the totals.
    let with_trouble = format::Options {
        trouble: hunt.trouble.clone(),
        ..options.clone()
    };
    let own = if matches!(output.format, Format::Brief | Format::Github) { &with_trouble } else { options };
    let written = deliver(&|to| format::write_to(&hunt.report, output.format, own, to), output);
    status_of(hunt, output, completeness, written.and(further(&hunt.report, output, &with_trouble)))
}

fn list_kept_variables(store: Option<&Path>, output: &Output) {
    let machine_reads_stdout = output.format != Format::Human && output.output.is_none();
    if let Some(store) = store.filter(|_| may_announce(output.quiet, machine_reads_stdout)) {
        super::variables::list_kept(store);
    }
}

/// Writes the files of `--also`. One that fails does not keep the others from being written.
fn further(report: &Report, output: &Output, options: &format::Options) -> Result<(), String> {
    let options = format::Options {
        tests_printed: false,
        ..options.clone()
    };
    let write = |(format, file): &(Format, PathBuf)| {
        let text = format::write(report, *format, &options);
        match format {
            Format::Human => write_file(file, &anstream::adapter::strip_str(&text).to_string()),
            _ => write_file(file, &text),
        }
    };
    Vec::from_iter(output.also.iter().map(write)).into_iter().collect()
}

fn status_of(hunt: &Hunt, output: &Output, completeness: Completeness, written: Result<(), String>) -> ExitCode {
    if let Some(why) = &hunt.trouble {
        anstream::eprintln!("deadheat: error: {}", printable_lines(&why.terminal_text()));
    }
    // Tests that could not be examined do not hide the findings of the others.
    let is_partial = hunt.trouble.as_ref().is_some_and(Trouble::is_partial);
    if written.is_err() || hunt.trouble.is_some() && !is_partial {
        return failed(written);
    }
    let status = match output.fail_on.status(&hunt.report, hunt.interrupted || is_partial) {
        // Findings that are not to fail the job must not hide that part of it is missing.
        exit::FOUND if output.exit_code == exit::NOTHING && is_partial => exit::FAILED,
        exit::FOUND if output.exit_code == exit::NOTHING => exit::NOTHING,
        status => status,
    };
    let status = exit::if_complete(status, hunt.report.stats.complete.get(), completeness.require_complete);
    let status = exit::if_exhaustive(status, &hunt.report.stats, completeness.require_exhaustive);
    ExitCode::from(exit::with_code(status, output.exit_code))
}

/// Writes the report of a scan and gives the exit status.
pub fn scanned(report: &Report, output: &Output) -> ExitCode {
    let options = options(output, None, Some(report));
    match deliver(&|to| format::write_to(report, output.format, &options, to), output).and(further(report, output, &options)) {
        Ok(()) => ExitCode::from(status(report, output)),
        written => failed(written),
    }
}

/// Writes the reports of several programs, each under its heading; the gravest exit status counts.
pub fn several(reports: &[(String, Report)], output: &Output, store: &Path) -> ExitCode {
    list_kept_variables(Some(store), output);
    let options = options(output, Some(store), reports.first().map(|(_, report)| report));
    let one = |(heading, report): &(String, Report)| {
        let text = format::write(report, output.format, &options);
        match output.format {
            Format::Human => format!("== {}\n\n{text}", printable_lines(heading)),
            _ => text,
        }
    };
    let text = match output.format {
        Format::Html => html::several(reports.iter().map(|(heading, report)| (&**heading, report)), &options),
        _ => reports.iter().map(one).collect::<Vec<_>>().join("\n"),
    };
    let statuses = reports.iter().map(|(_, r)| status(r, output));
    let also = reports.first().map_or(Ok(()), |(_, report)| further(report, output, &options));
    match deliver(&|to| to.write_all(text.as_bytes()), output).and(also) {
        Ok(()) => ExitCode::from(statuses.max().unwrap_or(exit::NOTHING)),
        written => failed(written),
    }
}

/// Gives the tests of a stored report the statuses that they have under `--fail-on`.
pub fn count_timing(report: &mut Report, output: &Output) {
    let tests = std::mem::take(&mut report.tests).into_iter();
    report.tests = tests.map(|test| test.failing_on(output.fail_on.0)).collect();
}

/// The exit status, with the user's own for what was found.
fn status(report: &Report, output: &Output) -> u8 {
    exit::with_code(output.fail_on.status(report, false), output.exit_code)
}

fn failed(written: Result<(), String>) -> ExitCode {
    if let Err(error) = written {
        anstream::eprintln!("deadheat: error: the report could not be written: {error}");
    }
    ExitCode::from(exit::FAILED)
}

fn options(output: &Output, store: Option<&Path>, report: Option<&Report>) -> format::Options {
    format::Options {
        provenance: output.has(Format::Html).then(|| super::provenance::of(report)),
        // Whatever decides the exit status is listed.
        suspected: output.suspected || output.fail_on.0 == Verdict::Suspected || output.fail_on.1,
        verbose: output.verbose,
        store: store.map(hint).unwrap_or_default(),
        unstored: store.is_none(),
        fail_on: Some(output.fail_on),
        pass_remedy: (report.filter(|report| report.notices.iter().any(Notice::is_weaker_mode)))
            .map(|_| crate::driver::fallback::remedy()),
        ..format::Options::default()
    }
}

/// The replay commands of the findings whose runs are not in the store, by their ids.
fn replay_commands(report: &Report) -> BTreeMap<String, String> {
    let by_token = |id: &String| {
        let finding = report.findings.iter().find(|finding| finding.id == *id)?;
        let command = match report.tests.iter().find(|test| finding.tests.first() == Some(&test.name)) {
            Some(test) => test.command.clone(),
            None => [std::slice::from_ref(&report.program.file), &report.program.args].concat(),
        };
        let words: Vec<String> = command.iter().map(|word| shell_word(word.as_bytes())).collect();
        let token = finding.replay.as_ref()?;
        Some((id.clone(), format!("deadheat replay {token} -- {}", words.join(" "))))
    };
    let mut commands = BTreeMap::new();
    for notice in &report.notices {
        match notice {
            Notice::Store(StoreNotice::NotStored(own)) => commands.extend(own.clone()),
            Notice::Shard(ShardNotice::NoRun(id)) => commands.extend(by_token(id)),
            _ => {}
        }
    }
    commands
}

/// Replaces a file by this text. The error names the file.
pub fn write_file(path: &Path, text: &str) -> Result<(), String> {
    let written = atomic_file::write(path, |mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| format!("{}: {error}", path.display()))
}

/// Writes a report.
type Telling<'a> = dyn Fn(&mut dyn Write) -> std::io::Result<()> + 'a;

fn deliver(write: &Telling<'_>, output: &Output) -> Result<(), String> {
    match &output.output {
        Some(path) => {
            let written = atomic_file::write(path, |mut file| match output.format {
                Format::Human => write(&mut anstream::StripStream::new(file.try_clone()?)),
                _ => write(&mut file),
            });
            let written = written.map_err(|e| format!("{}: {e}", path.display()));
            if written.is_ok() && !output.quiet {
                anstream::eprintln!("deadheat: the report is in {}", path.display());
            }
            written
        }
        None if output.format == Format::Human => print(&mut anstream::stdout(), write),
        None => print(&mut std::io::stdout(), write),
    }
}

/// A reader that has gone away is no error.
fn print(to: &mut dyn Write, write: &Telling<'_>) -> Result<(), String> {
    match write(to).and_then(|()| to.flush()) {
        Err(e) if e.kind() != std::io::ErrorKind::BrokenPipe => Err(e.to_string()),
        _ => Ok(()),
    }
}

/// The option that names the store, unless it is found without.
pub fn hint(store: &Path) -> String {
    let here = std::env::current_dir().and_then(|d| d.join(".deadheat").canonicalize());
    match (here, store.canonicalize()) {
        (Ok(here), Ok(store)) if here == store => String::new(),
        _ => format!("--store {} ", shell_word(store.as_os_str().as_encoded_bytes())),
    }
}
