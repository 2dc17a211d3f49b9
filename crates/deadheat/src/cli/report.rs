//! `report`: what the store knows. For a person all its programs, each under a heading; the other
//! formats tell of one program with all its inputs, the latest or the one that is named, and of which others there are. An input whose
//! program was built anew and hunted again is left out.

use super::arguments::Report as Arguments;
use super::refusal::failed;
use super::output;
use deadheat_campaign::explored_input::{beside_arguments, told};
use deadheat_campaign::findings::merge;
use deadheat_campaign::input::Input;
use deadheat_campaign::report::document::{Program, Report, VERSION};
use deadheat_campaign::report::stats::Stats;
use deadheat_campaign::report::{Format, Notice, Verdict};
use deadheat_campaign::session::test_suite::stored;
use deadheat_campaign::shard::merge as shards;
use deadheat_campaign::store::{StoreError, Subject};
use deadheat_campaign::{Store, confirm};
use std::collections::HashSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::ExitCode;

/// `deadheat report`.
pub fn report(mut arguments: Arguments) -> ExitCode {
    if arguments.id.is_some() {
        arguments.all = arguments.program.is_none();
        (arguments.output.verbose, arguments.output.suspected) = (true, true);
    }
    // These formats have no place for the programs that they would leave out.
    let is_whole = matches!(arguments.output.format, Format::Brief | Format::Github | Format::Markdown);
    arguments.all |= arguments.program.is_none() && (is_whole || !arguments.output.also.is_empty());
    let all = || {
        let report = stored::report(&read(&arguments)?, &arguments.store)?;
        Ok(vec![(report.program.file.clone(), report)])
    };
    let reports = match (!arguments.all).then(|| stored(&arguments)) {
        // A suite without threaded tests leaves test results, and no hunt.
        None | Some(Err(StoreError::Empty(_))) => all(),
        Some(reports) => reports,
    };
    match reports {
        Ok(mut reports) => {
            for (_, report) in &mut reports {
                shards::note_missing_shards(&arguments.store, report);
                output::count_timing(report, &arguments.output);
            }
            if let Some(id) = &arguments.id {
                reports.retain_mut(|(_, report)| keep_only(report, id));
                if reports.is_empty() {
                    return failed(&format!("there is no finding {id} in {}", arguments.store.display()));
                }
            }
            output::several(&reports, &arguments.output, &arguments.store)
        }
        // The shards of a scan leave neither hunts nor tests.
        Err(error) => match shards::stored_scan(&arguments.store) {
            Ok(Some(report)) => {
                super::merge::print_scan(report, &arguments.output, arguments.all || arguments.output.suspected)
            }
            Ok(None) => {
                if let Some(report) = stored::without_database(&arguments.store, &error) {
                    let reports = [(report.program.file.clone(), report)];
                    let _ = output::several(&reports, &arguments.output, &arguments.store);
                }
                failed(&error)
            }
            Err(error) => failed(&error),
        },
    }
}

/// Reduces a report to the entries that have the cause of this one, and their tests. Returns whether it has any.
fn keep_only(report: &mut Report, id: &str) -> bool {
    let Some(named) = report.findings.iter().find(|finding| finding.id.eq_ignore_ascii_case(id)).cloned() else {
        return false;
    };
    report.findings.retain(|other| other.id == named.id || !named.cause.is_empty() && other.cause == named.cause);
    report.tests.retain(|test| report.findings.iter().any(|finding| finding.tests.contains(&test.name)));
    true
}

/// Opens the store. A query could pass over damaged rows in silence, so the whole file is checked.
fn read(arguments: &Arguments) -> Result<Store, StoreError> {
    let store = Store::read(&arguments.store)?;
    store.check()?;
    Ok(store)
}

/// The reports of single programs. The last one has the notes of the store's suite.
fn stored(arguments: &Arguments) -> Result<Vec<(String, Report)>, StoreError> {
    let store = read(arguments)?;
    let mut reports = of_programs(&store, arguments)?;
    if let Some((_, last)) = reports.last_mut() {
        stored::note_suite(&store, last)?;
    }
    Ok(reports)
}

fn of_programs(store: &Store, arguments: &Arguments) -> Result<Vec<(String, Report)>, StoreError> {
    let mut latest: Vec<Input> = Vec::new();
    for input in store.inputs()? {
        let again = |i: &Input| i.file == input.file && i.hash() == input.hash();
        if !latest.iter().any(again) && arguments.program.as_ref().is_none_or(|wanted| is(&input, wanted)) {
            latest.push(input);
        }
    }
    if latest.is_empty() {
        return Err(match &arguments.program {
            Some(program) => StoreError::NoProgram(arguments.store.clone(), program.clone()),
            None => StoreError::Empty(arguments.store.clone()),
        });
    }
    if matches!(arguments.output.format, Format::Human | Format::Html) {
        let (mut programs, checked) = (HashSet::new(), stored::checked_inputs(store)?);
        let section = |input: &Input| {
            let mut report = of(store, input)?;
            report.stats.checked |= checked.contains(&(input.program, input.hash()));
            if programs.insert(input.program) {
                stored::add_notices(&mut report, store.notes(Subject::Program(input.program))?.notices);
            }
            Ok((heading(input), report))
        };
        return latest.iter().map(section).collect();
    }
    let build = (latest[0].file.clone(), latest[0].program);
    let (own, others): (Vec<Input>, Vec<Input>) = latest
        .into_iter()
        .partition(|i| (&i.file, i.program) == (&build.0, build.1));
    let mut report = match &own[..] {
        [one] => of(store, one)?,
        _ => of_all(store, &own)?,
    };
    stored::add_notices(&mut report, store.notes(Subject::Program(build.1))?.notices);
    report.notices.extend(also(store, &others)?.map(Notice::Text));
    Ok(vec![(own[0].told(), report)])
}

/// The command line, and what else tells the input from others.
fn heading(input: &Input) -> String {
    let words: Vec<String> = [input.told()]
        .into_iter()
        .chain(beside_arguments(&input.program()))
        .collect();
    words.join(", ")
}

/// One report of several inputs of a program, whose findings name theirs.
fn of_all(store: &Store, inputs: &[Input]) -> Result<Report, StoreError> {
    let mut all = of(store, &inputs[0])?;
    (all.program.args, all.stats) = Default::default();
    let mut findings = Vec::new();
    for input in inputs {
        let (report, own) = (of(store, input)?, input.program());
        all.stats.take_in(report.stats);
        stored::add_notices(&mut all, report.notices);
        let bare = confirm::Program {
            args: Vec::new(),
            stdin: Vec::new(),
            ..own.clone()
        };
        let named = told(input.id(), &bare, &own);
        findings.extend(report.findings.into_iter().map(|mut finding| {
            finding.input.get_or_insert_with(|| named.clone());
            finding
        }));
    }
    store.put_reported_first(&mut findings)?;
    all.findings = merge::united(findings);
    all.sort();
    Ok(all)
}

/// Whether the input is of this program, by path or by name.
fn is(input: &Input, wanted: &Path) -> bool {
    let file = Path::new(OsStr::from_bytes(&input.file));
    let same = wanted.canonicalize().is_ok_and(|path| path == file);
    same || file.file_name() == Some(wanted.as_os_str())
}

/// What this report does not tell of.
fn also(store: &Store, others: &[Input]) -> Result<Option<String>, StoreError> {
    let mut told = Vec::new();
    for input in others {
        let findings = store.findings(input.program, input.hash())?;
        let real = findings.iter().any(|f| f.verdict != Verdict::Suspected);
        told.push(input.told() + if real { ", with real findings" } else { "" });
    }
    Ok((!told.is_empty()).then(|| {
        format!(
            "this format holds one program; the store also has {} (--program FILE chooses, --all reports all)",
            told.join("; ")
        )
    }))
}

fn of(store: &Store, input: &Input) -> Result<Report, StoreError> {
    let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (runs, seconds) = store.spent(input.program, input.hash())?;
    let program = Program {
        file: lossy(&input.file),
        args: input.args.iter().map(|a| lossy(a)).collect(),
        hash: format!("{:016x}", input.program),
    };
    let notes = store.notes(Subject::Hunt(input.program, input.hash()))?;
    // The figures belong to the last line, which a stored report has only if something is left.
    let left = Some(notes.stats).filter(|stats| !stats.remaining.is_empty());
    let mut report = Report {
        version: VERSION,
        tests: Vec::new(),
        program,
        findings: store.checked_findings(input.program, input.hash())?,
        stats: Stats {
            runs,
            seconds,
            concurrency: notes.concurrency,
            ..left.unwrap_or_default()
        },
        notices: [notes.of_test, notes.notices].concat(),
    };
    if input.is_outdated() {
        report.notices.push(Notice::Text(format!(
            "{} has changed since the hunt, so the source lines shown may be out of date. Hunt again.",
            report.program.file
        )));
    }
    if input.has_other_files() && !report.findings.is_empty() {
        let told = "a file that the arguments name has changed since the hunt, so its findings may not replay";
        report
            .notices
            .push(Notice::Text(format!("`{}`: {told}", input.command())));
    }
    deadheat_campaign::bad_end::leave_out_laid(&mut report.findings, |f| f);
    report.sort();
    Ok(report)
}
