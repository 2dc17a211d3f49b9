//! SARIF 2.1.0: for code hosts and editors that show results at source lines.
//!
//! A result is one finding: the entries with one cause. GitHub rejects a file in which a result has no location, so a
//! finding without a source line is placed in the program's file.

pub(crate) mod repository;
mod rules;

use crate::cause::Group;
use crate::finding::{Finding, Frame};
use crate::document::Report;
use crate::location::synchronising_frame;
use crate::frame::{user_frame, user_frames};
use crate::completeness::Remaining;
use crate::stop::{Stop, Trouble};
use crate::{freed_block, schema, words};
use deadheat_model::{FindingKind, Verdict};
use repository::Repository;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashSet};

/// GitHub rejects a run with more results.
const MAX_RESULTS: usize = 25_000;
/// GitHub shows this many related locations of a result.
const MAX_RELATED: usize = 100;

/// The report as SARIF. `trouble` is what kept the command from doing its job.
pub fn text(report: &Report, trouble: Option<&Trouble>) -> String {
    let mut groups = report.groups();
    let mut notes: Vec<String> = report.notices.iter().map(ToString::to_string).collect();
    if groups.len() > MAX_RESULTS {
        let all = groups.len();
        notes.push(format!(
            "only the first {MAX_RESULTS} of {all} findings are listed; --format json has all"
        ));
        groups.truncate(MAX_RESULTS);
    }
    let mut writer = Writer {
        repository: Repository::of(groups.iter().filter_map(Group::location).find(Frame::of_user).as_ref()),
        program: &report.program.file,
        kinds: groups.iter().map(|group| group.main().kind).collect(),
    };
    let results: Vec<Value> = groups.iter().map(|group| writer.result(group)).collect();
    let log = json!({
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [{
            "tool": { "driver": {
                "name": "deadheat",
                "version": env!("CARGO_PKG_VERSION"),
                "rules": writer.kinds.iter().copied().map(rules::rule).collect::<Vec<_>>(),
            }},
            "originalUriBaseIds": { repository::BASE: { "uri": writer.repository.uri() } },
            "invocations": [invocation(report, trouble, &notes)],
            "results": results,
        }],
    });
    serde_json::to_string_pretty(&log).unwrap_or_default() + "\n"
}

fn invocation(report: &Report, trouble: Option<&Trouble>, notes: &[String]) -> Value {
    let stats = &report.stats;
    let stopped = stats.stopped.as_ref();
    let failed = stopped.filter(|stop| matches!(stop, Stop::Trouble(_) | Stop::Interrupted));
    let error = trouble.map(ToString::to_string).or(failed.map(ToString::to_string));
    let is_cut_off = stats.remaining.contains(&Remaining::Interrupted) || stats.remaining.iter().any(Remaining::is_error);
    let notification = |level, text: &String| json!({ "level": level, "message": { "text": text } });
    let errors = error.iter().map(|text| notification("error", text));
    let notes = notes.iter().map(|text| notification("note", text));
    json!({
        "executionSuccessful": error.is_none() && !is_cut_off,
        "properties": { "complete": stats.complete, "remaining": stats.remaining },
        "toolExecutionNotifications": errors.chain(notes).collect::<Vec<_>>(),
    })
}

fn level(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Harmful => "error",
        Verdict::Real => "warning",
        Verdict::Timing | Verdict::Suspected => "note",
    }
}

/// What one thread does in a finding.
struct Step {
    thread: u32,
    what: String,
    /// Its stack in the user's code, innermost first; never empty.
    frames: Vec<Frame>,
}

/// The accesses, waits, misuses and ends of a finding, as far as they have a source line.
fn steps(finding: &Finding) -> Vec<Step> {
    let all = |stack: &[Frame]| user_frames(stack).into_iter().cloned().collect::<Vec<_>>();
    let outside_wrappers = |stack: &[Frame]| {
        let first = synchronising_frame(stack);
        all(stack)
            .into_iter()
            .skip_while(|frame| Some(frame) != first)
            .collect()
    };
    let mut steps = Vec::new();
    let mut add = |thread: u32, what: &str, frames: Vec<Frame>| {
        if !frames.is_empty() {
            let what = format!("{} {what}", crate::text::who(thread));
            steps.push(Step { thread, what, frames });
        }
    };
    for access in &finding.accesses {
        add(access.thread.number, &words::act_in(finding, access), access.user_frames());
    }
    for waiting in &finding.threads {
        let what = format!("waits for {}", waiting.wants);
        add(waiting.thread.number, &what, outside_wrappers(&waiting.stack));
    }
    if let Some(misuse) = &finding.misuse {
        add(misuse.thread.number, &misuse.what, outside_wrappers(&misuse.stack));
        let other = misuse.other.as_ref().unwrap_or(&misuse.thread);
        add(other.number, words::part(misuse.kind), outside_wrappers(&misuse.taken));
    }
    for (what, place) in finding.freed.iter().flat_map(freed_block::steps) {
        add(place.thread.number, what, all(&place.stack));
    }
    if let Some(end) = &finding.ended_at {
        add(end.thread.number, "ends the program", all(&end.stack));
    }
    steps
}

struct Writer<'a> {
    repository: Repository,
    program: &'a str,
    /// The rules of the run, in order.
    kinds: BTreeSet<FindingKind>,
}

impl Writer<'_> {
    fn result(&mut self, group: &Group<'_>) -> Value {
        let main = group.main();
        let all: Vec<Step> = group.entries.iter().flat_map(|entry| steps(entry)).collect();
        let innermost: Vec<Frame> = all.iter().map(|step| step.frames[0].clone()).collect();
        let at = group.location().or(user_frame(&innermost).cloned()).unwrap_or(Frame {
            file: self.program.into(),
            line: 1,
            ..Frame::default()
        });
        let position = |frame: &Frame| (frame.path(), frame.line, frame.column);
        let primary = all.iter().position(|step| position(&step.frames[0]) == position(&at));
        let primary_text = primary.map_or(words::title(main), |n| &all[n].what);
        let others = all.iter().enumerate().filter(|(n, _)| Some(*n) != primary);
        let mut seen = HashSet::new();
        let others = others.filter(|(_, step)| seen.insert((position(&step.frames[0]), &step.what)));
        let related = (1..=MAX_RELATED).zip(others).map(|(id, (_, step))| {
            let mut location = self.location(&step.frames[0], &step.what);
            location["id"] = id.into();
            location
        });
        let related: Vec<Value> = related.collect();

        let cause = if main.cause.is_empty() {
            &main.fingerprint
        } else {
            &main.cause
        };
        let mut result = json!({
            "ruleId": schema::name(&main.kind),
            "ruleIndex": self.kinds.range(..main.kind).count(),
            "level": level(main.counts_as()),
            "message": message(&format!("{}: {}", words::verdict(main.verdict), words::summary(main))),
            "locations": [self.location(&at, primary_text)],
            "relatedLocations": related,
            "partialFingerprints": {
                "deadheat/v1": main.fingerprint,
                "deadheatCause/v1": cause,
                "primaryLocationLineHash": format!("{cause}:1"),
            },
            "properties": {
                "id": main.id,
                "hits": main.hits,
                "tries": main.tries,
                "replay": main.replay,
                "entries": group.entries.iter().map(|entry| &entry.id).collect::<Vec<_>>(),
            },
        });
        if let Some(ms) = main.needs_stall_ms {
            result["properties"]["needs_stall_ms"] = ms.into();
        }
        let traced = group
            .entries
            .iter()
            .map(|entry| self.trace(entry))
            .find(|flows| !flows.is_empty());
        let flows = traced.unwrap_or_else(|| self.stacks(main));
        if !flows.is_empty() {
            let flow = |(thread, locations)| json!({ "id": crate::text::who(thread), "locations": locations });
            result["codeFlows"] = json!([{ "threadFlows": flows.into_iter().map(flow).collect::<Vec<_>>() }]);
        }
        result
    }

    /// The events of the minimised run, by thread. `executionOrder` interleaves them.
    fn trace(&mut self, finding: &Finding) -> BTreeMap<u32, Vec<Value>> {
        let mut flows: BTreeMap<u32, Vec<Value>> = BTreeMap::new();
        if let Some(story) = &finding.story {
            let swapped = story.swap.as_ref().map(|swap| [swap.first, swap.second]);
            for event in &story.events {
                let Some(at) = event.at.as_ref().filter(|at| at.line > 0) else {
                    continue;
                };
                let decides = swapped.is_some_and(|numbers| numbers.contains(&event.number));
                flows.entry(event.thread).or_default().push(json!({
                    "location": self.location(at, &format!("{} {}", crate::text::who(event.thread), event.does)),
                    "executionOrder": event.number,
                    "importance": if decides { "essential" } else { "important" },
                }));
            }
        }
        flows
    }

    /// For a finding without a trace: the calls that lead each thread to its step.
    fn stacks(&mut self, finding: &Finding) -> BTreeMap<u32, Vec<Value>> {
        let mut flows: BTreeMap<u32, Vec<Value>> = BTreeMap::new();
        for step in steps(finding) {
            for (level, (index, frame)) in step.frames.iter().enumerate().rev().enumerate() {
                let text = match index.checked_sub(1) {
                    Some(callee) => format!("calls {}", words::short(&step.frames[callee].function)),
                    None => step.what.clone(),
                };
                let location = json!({ "location": self.location(frame, &text), "nestingLevel": level });
                flows.entry(step.thread).or_default().push(location);
            }
        }
        flows
    }

    fn location(&mut self, frame: &Frame, text: &str) -> Value {
        let mut region = json!({ "startLine": frame.line });
        if frame.column > 0 {
            region["startColumn"] = frame.column.into();
        }
        json!({
            "physicalLocation": { "artifactLocation": self.repository.artifact(frame), "region": region },
            "message": message(text),
        })
    }
}

/// In a message, `[text](target)` is a link. C++ names such as `operator[](int)` are not meant as one.
fn message(text: &str) -> Value {
    json!({ "text": text.replace("](", "] (") })
}
