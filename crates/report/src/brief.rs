//! A report as short JSON, for programs with a limited context such as coding agents. Each finding is one line of less than 2 KB.

use crate::cause::{self, Group};
use crate::concurrency::functions::UntestedFunction;
use crate::document::Report;
use crate::finding::{Finding, Frame};
use crate::frame::{is_same_line_and_column, user_frames};
use crate::marks::{self, SourceMark};
use crate::options::{Options, shown};
use crate::source::Sources;
use crate::story::{self, Row};
use crate::test_result::TestStatus;
use crate::text::printable;
use crate::{hint, reading, terminal, words};
use serde::Serialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The JSON line of each finding stays below this many bytes.
const MAX_FINDING_BYTES: usize = 2000;
/// The maximum length of each list in the brief report: unfinished tests, notes and untested functions.
const MAX_LIST_ENTRIES: usize = 10;

/// Limits on how many locations, steps and other parts of a finding the brief report keeps.
#[derive(Clone, Copy)]
struct DetailLimits {
    locations: usize,
    /// The maximum number of entries in each of three lists: the callers of a location, the tests, and the lines of output.
    names: usize,
    /// The maximum number of steps that are kept of the finding's trace, or of the calls of its generated test.
    steps: usize,
    advice: usize,
    /// The maximum length of one text in bytes. A longer one is truncated.
    max_text_bytes: usize,
}

impl DetailLimits {
    const fn new(locations: usize, names: usize, steps: usize, advice: usize, width: usize) -> DetailLimits {
        DetailLimits {
            locations,
            names,
            steps,
            advice,
            max_text_bytes: width,
        }
    }

    fn truncate_text(self, text: &str) -> String {
        match text.len() > self.max_text_bytes {
            true => format!("{}...", &text[..text.floor_char_boundary(self.max_text_bytes)]),
            false => text.into(),
        }
    }
}

/// The levels of detail, from most to least. A finding is written at the first level at which it fits in `MAX_FINDING_BYTES`. The last level keeps
/// eight texts, which fit even if each byte is escaped.
const DETAIL_LEVELS: [DetailLimits; 6] = [
    DetailLimits::new(6, 3, 12, 3, 400),
    DetailLimits::new(4, 2, 8, 2, 300),
    DetailLimits::new(4, 2, 4, 2, 250),
    DetailLimits::new(3, 1, 0, 2, 250),
    DetailLimits::new(2, 1, 0, 1, 160),
    DetailLimits::new(1, 0, 0, 1, 90),
];

#[derive(Serialize)]
struct BriefFinding {
    id: String,
    verdict: &'static str,
    title: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<String>,
    /// What the program printed about its failure.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    output: Vec<String>,
    locations: Vec<BriefLocation>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    steps: Vec<String>,
    advice: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tests: Vec<String>,
}

#[derive(Serialize)]
struct BriefLocation {
    at: String,
    function: String,
    what: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    callers: Vec<String>,
}

/// Formats the whole report as brief JSON, with one line for each finding.
pub fn text(report: &Report, options: &Options) -> String {
    let (mut sources, here) = (Sources::default(), std::env::current_dir().unwrap_or_default());
    let mut groups = cause::for_reading(&shown(report, options));
    // Suspected races are often the consequences of a proven bug.
    let is_proven = |group: &Group<'_>| group.main().counts_as() > deadheat_model::Verdict::Suspected;
    let (all, has_proven) = (groups.len(), groups.iter().any(is_proven));
    groups.retain(|group| is_proven(group) || options.suspected || !has_proven);
    let findings = groups.iter().map(|group| finding_json_line(group, &here, &mut sources));
    let findings: Vec<String> = findings.map(|line| format!("\n{line}")).collect();

    let cut = |text: &str| DETAIL_LEVELS[0].truncate_text(&printable(text));
    let mut statuses: BTreeMap<&str, usize> = BTreeMap::new();
    for test in &report.tests {
        *statuses.entry(test.status.published_name()).or_default() += 1;
    }
    let is_open = |status| matches!(status, TestStatus::Incomplete | TestStatus::FailedByItself);
    let open = report
        .tests
        .iter()
        .filter(|test| is_open(test.status))
        .take(MAX_LIST_ENTRIES);
    let open = open.map(|test| cut(&format!("{}: {}", test.name, test.details_text().unwrap_or_default())));
    let notes = crate::notice::texts_to_print(&report.notices, false);
    let mut rest = json!({
        "version": 1,
        "summary": terminal::verdict(report, options),
        "error": options.trouble.as_ref().map(|trouble| cut(&trouble.to_string())),
        "suspected_not_listed": all - groups.len(),
        "tests": statuses,
        "unfinished_tests": Vec::from_iter(open),
        "notes": Vec::from_iter(notes.iter().take(MAX_LIST_ENTRIES).map(|note| cut(note))),
        "notes_not_listed": notes.len().saturating_sub(MAX_LIST_ENTRIES),
    });
    if let Some(coverage) = &report.stats.concurrency {
        let untested = coverage.functions.untested_functions();
        let listed = untested
            .iter()
            .take(MAX_LIST_ENTRIES)
            .map(|one| untested_function_json(one, &here));
        rest["concurrency"] = json!({
            "measured": coverage.measured,
            "unmeasured": coverage.stopped,
            "untested_function_count": untested.len(),
            "untested_functions": Vec::from_iter(listed),
        });
    }
    format!(
        "{{\"findings\":[{}\n],\n{}\n",
        findings.join(","),
        &rest.to_string()[1..]
    )
}

fn untested_function_json(one: &UntestedFunction, here: &Path) -> serde_json::Value {
    json!({
        "function": one.at.function,
        "at": relative_file_and_line(Path::new(&one.at.file), one.at.line, here),
        "ran_concurrently": one.ran_concurrently,
        "never_beside": Vec::from_iter(one.never_beside.iter().map(|other| &other.function)),
    })
}

/// `file:line`, with a path that can be opened from `here`.
fn relative_file_and_line(file: &Path, line: u32, here: &Path) -> String {
    let file = file.canonicalize().unwrap_or_else(|_| file.into());
    format!("{}:{line}", file.strip_prefix(here).unwrap_or(&file).display())
}

fn finding_json_line(group: &Group<'_>, here: &Path, sources: &mut Sources) -> String {
    let entries: Vec<Finding> = group.entries.iter().map(|entry| reading::sanitised(entry)).collect();
    let (main, marks) = (&entries[0], marks::of(&entries[0]));
    let object = main
        .object
        .as_ref()
        .map(|object| format!(" on {}", words::object(object)));
    let title = format!("{}{}", words::title(main), object.unwrap_or_default());
    let misuse = main
        .misuse
        .as_ref()
        .map(|misuse| format!("{} {}", misuse.thread.label(), misuse.what));
    let failure = misuse.or_else(|| entries.iter().find_map(|entry| entry.harm.as_ref().map(words::failure)));
    let advice = hint::hints_for_finding(main, &Vec::from_iter(&entries[1..]));
    let tests: BTreeSet<&String> = entries.iter().flat_map(|entry| &entry.tests).collect();
    let mut text = String::new();
    for detail in DETAIL_LEVELS {
        let locations = marks.iter().take(detail.locations);
        let advice = advice.iter().take(detail.advice);
        let brief = BriefFinding {
            id: detail.truncate_text(&main.id),
            verdict: words::verdict(main.verdict),
            title: detail.truncate_text(&title),
            failure: failure.as_deref().map(|failure| detail.truncate_text(failure)),
            output: main
                .output
                .iter()
                .take(detail.names)
                .map(|line| detail.truncate_text(line))
                .collect(),
            locations: locations
                .map(|mark| brief_location(mark, main, here, sources, detail))
                .collect(),
            steps: step_descriptions(main, detail.steps)
                .iter()
                .map(|step| detail.truncate_text(step))
                .collect(),
            advice: advice
                .map(|hint| detail.truncate_text(&format!("{} {hint}", hint.label())))
                .collect(),
            tests: tests
                .iter()
                .take(detail.names)
                .map(|name| detail.truncate_text(name))
                .collect(),
        };
        text = serde_json::to_string(&brief).unwrap_or_default();
        if text.len() < MAX_FINDING_BYTES {
            break;
        }
    }
    text
}

fn brief_location(
    mark: &SourceMark,
    finding: &Finding,
    here: &Path,
    sources: &mut Sources,
    detail: DetailLimits,
) -> BriefLocation {
    let frame = &mark.frame;
    let at = |frame: &Frame| printable(&relative_file_and_line(&frame.path(), frame.line, here));
    let accesses = finding.accesses.iter().map(|one| (one.thread.number, &one.stack));
    let waits = finding.threads.iter().map(|one| (one.thread.number, &one.stack));
    let end = finding.ended_at.iter().map(|one| (one.thread.number, &one.stack));
    let stacks = accesses.chain(waits).chain(end);
    let mut own =
        stacks.filter(|(thread, _)| mark.thread.is_none() || Into::<Option<u32>>::into(*thread) == mark.thread);
    let callers = own.find_map(|(_, stack)| {
        let frames = user_frames(stack);
        let position = frames.iter().position(|other| is_same_line_and_column(other, frame))?;
        Some(frames[position + 1..].to_vec())
    });
    let callers = callers.into_iter().flatten().take(detail.names);
    let lines = sources
        .unedited(&frame.directory, &frame.file, &finding.source_hashes)
        .ok();
    let source = lines.and_then(|lines| lines.get((frame.line as usize).checked_sub(1)?));
    BriefLocation {
        at: detail.truncate_text(&at(frame)),
        function: detail.truncate_text(&words::short(&frame.function)),
        what: detail.truncate_text(&mark.label),
        source: source.map(|line| detail.truncate_text(&printable(line.trim()))),
        callers: Vec::from_iter(
            callers
                .map(|caller| detail.truncate_text(&format!("{} at {}", words::short(&caller.function), at(caller)))),
        ),
    }
}

/// At most `most` lines that describe how the finding comes about: the calls of its generated test, or else the steps of its trace nearest
/// to those whose order decides the failure.
fn step_descriptions(finding: &Finding, most: usize) -> Vec<String> {
    if let Some(scenario) = &finding.scenario {
        return scenario.call_table_lines().into_iter().take(most).collect();
    }
    let Some(trace) = finding.story.as_ref().filter(|_| most > 0) else {
        return Vec::new();
    };
    let trace = story::shortened(trace, &[], most);
    let events = story::rows(&trace).into_iter().filter_map(|row| {
        let Row::Event(event, last) = row else { return None };
        let at = event
            .at
            .as_ref()
            .map(|at| format!(" at {}:{}", at.file_name(), at.line));
        let (actor, does) = (story::actor(event), story::does(event, last));
        Some(format!("{}. {actor} {does}{}", event.number, at.unwrap_or_default()))
    });
    events.chain(trace.swap.iter().map(story::swapped)).collect()
}
