//! A finding's trace with a lane for each thread. Each step is a radio button that selects its source excerpt.

use super::excerpt::{ExcerptMark, SourceExcerpt};
use super::party::{ThreadAction, describe_held_locks};
use super::{Badge, file_and_line, prose};
use crate::finding::{Event, Finding, Frame, Thread};
use crate::source::{SourceHashes, Sources};
use crate::story::{self, Row};
use crate::words;
use askama::Template;
use askama::filters::HtmlSafe;

#[derive(Template)]
#[template(path = "timeline.html")]
pub struct Timeline {
    /// The HTML `name` of the group of radio buttons that select the timeline's steps.
    name: String,
    preemptions: u64,
    stalled_ms: u64,
    lanes: Vec<TimelineLane>,
    steps: Vec<TimelineStep>,
    /// Remarks on what is left out after the last step.
    gaps_at_end: Vec<String>,
    /// Index of the step that is selected at first.
    selected: usize,
}

impl HtmlSafe for Timeline {}

struct TimelineLane {
    badge: Badge,
    /// The thread's name, or else the function that it runs.
    name: String,
}

struct TimelineStep {
    /// Remarks on the events that are left out before this step.
    gaps: Vec<String>,
    number: u32,
    lane: usize,
    badge: Badge,
    does: String,
    at: Option<Frame>,
    decides: bool,
    /// Whether `replay --gdb` can stop at this step.
    has_position: bool,
    excerpt: Option<SourceExcerpt>,
    /// The HTML for the locks held at this step, which unfolds to show its stack. Empty for findings that earlier releases stored.
    context: String,
}

impl Timeline {
    pub fn new(finding: &Finding, anchor: &str, known: &[&Thread], sources: &mut Sources) -> Option<Timeline> {
        let trace = finding.story.as_ref().filter(|trace| !trace.events.is_empty())?;
        let threads = story::threads(trace);
        let decisive: Vec<u32> = trace.swap.iter().flat_map(|swap| [swap.first, swap.second]).collect();
        let (mut steps, mut gaps) = (Vec::new(), Vec::new());
        for row in story::rows(trace) {
            match row {
                Row::LeftOut(count) => gaps.push(story::left_out(count)),
                Row::Again { events, times, last } => gaps.push(story::again(events, times, last)),
                Row::Event(event, last) => steps.push(TimelineStep {
                    gaps: std::mem::take(&mut gaps),
                    lane: threads.iter().position(|thread| *thread == event.thread)?,
                    decides: decisive.iter().any(|number| (event.number..=last).contains(number)),
                    ..TimelineStep::new(event, story::does(event, last), &finding.source_hashes, sources)
                }),
            }
        }
        let lane = |number: u32| {
            let thread = known.iter().find(|thread| thread.number == number);
            let start = || thread?.start.as_deref().filter(|_| number > 0).map(words::short);
            TimelineLane {
                badge: Badge(number),
                name: thread
                    .and_then(|thread| thread.name.clone())
                    .or_else(start)
                    .unwrap_or_default(),
            }
        };
        Some(Timeline {
            name: format!("{anchor}-step"),
            preemptions: trace.preemptions.into(),
            stalled_ms: trace.stalled_ms,
            lanes: threads.into_iter().map(lane).collect(),
            selected: steps.iter().rposition(|step| step.decides).unwrap_or(0),
            steps,
            gaps_at_end: gaps,
        })
    }

    pub fn row_count(&self) -> usize {
        self.steps.len()
    }
}

impl TimelineStep {
    fn new(event: &Event, does: String, hashes: &SourceHashes, sources: &mut Sources) -> TimelineStep {
        let badge = Badge(event.thread);
        let does = event.task.map_or(does.clone(), |task| format!("task {task} {does}"));
        let context = ThreadAction::new(Some(event.thread), describe_held_locks(&event.locks), &event.stack);
        let at = event.at.clone().filter(|frame| frame.line > 0);
        let mark = at.clone().map(|frame| ExcerptMark {
            frame,
            colour: Some(badge),
            label: format!("{} {does}", crate::text::who(event.thread)),
        });
        TimelineStep {
            gaps: Vec::new(),
            number: event.number,
            lane: 0,
            badge,
            does,
            at,
            decides: false,
            context: if event.stack.is_empty() {
                String::new()
            } else {
                context.to_string()
            },
            has_position: event.position.is_some(),
            excerpt: SourceExcerpt::group_marks(Vec::from_iter(mark), hashes, sources).pop(),
        }
    }
}
