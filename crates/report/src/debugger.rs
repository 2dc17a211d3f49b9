//! Where `replay --gdb` stops the program, and what it prints there.

use crate::finding::{Event, Finding, Frame};
use crate::frame::user_frame;
use crate::location::synchronising_frame;
pub use crate::trace::Position;
use crate::{reading, story, words};
use deadheat_model::{Evidence, FindingKind};
use serde::Serialize;

/// The event at which the debugger stops the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum StopTrigger {
    /// Both threads are at the racing accesses, or the second access of an unordered pair is next.
    Race,
    /// The call that misuses an object is made.
    Misuse,
    /// A load is about to return an old value.
    StaleRead,
    /// A freed block is about to be used.
    FreedUse,
    /// The program crashes, exits or is stuck.
    End,
    /// The thread with this number reaches the given position, which is an event of the trace.
    #[serde(untagged)]
    Event(u32, Position),
}

/// A place at which the debugger can stop.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DebuggerStop {
    /// The event that triggers this stop.
    pub trigger: StopTrigger,
    /// The number of the event in the trace, if the stop is at such an event.
    pub step: Option<u32>,
    /// The lines of text that describe what happens at this stop.
    pub lines: Vec<String>,
    /// The thread to select, if not the one that stopped.
    pub thread: Option<u32>,
    /// The frame to select, if not the innermost one of the user's code.
    pub frame: Option<Frame>,
}

/// Everything that the debugger's script knows about a finding.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DebuggerScriptInput {
    /// A one-line summary of the finding.
    pub title: Option<String>,
    /// The stop at which the finding's cause is visible, then the end of the run, and then the events of the trace in order.
    pub stops: Vec<DebuggerStop>,
    dependency_directories: &'static [&'static str],
    checkouts_in_usr: &'static [&'static str],
}

impl DebuggerStop {
    fn new(trigger: StopTrigger, lines: Vec<String>, thread: Option<u32>, frame: Option<&Frame>) -> DebuggerStop {
        DebuggerStop {
            trigger,
            step: None,
            lines,
            thread,
            frame: frame.cloned(),
        }
    }

    /// Creates a debugger stop for this trigger with a generic description, for use when no finding gives details.
    pub fn from_trigger(trigger: StopTrigger) -> DebuggerStop {
        let line = match trigger {
            StopTrigger::Race => "stopped at the first data race",
            StopTrigger::Misuse => "stopped at the misuse",
            StopTrigger::StaleRead => "stopped at the first stale read",
            StopTrigger::FreedUse => "stopped at the first use of a freed block",
            StopTrigger::End => "stopped at the end of the run",
            StopTrigger::Event(..) => "stopped at the last preemption",
        };
        DebuggerStop::new(trigger, vec![line.into()], None, None)
    }

    fn from_trace_event(event: &Event) -> Option<DebuggerStop> {
        let place = story::place(event).map(|at| format!("  {at}")).unwrap_or_default();
        let line = format!(
            "step {}: {} {}{place}",
            event.number,
            crate::text::who(event.thread),
            event.does
        );
        let trigger = StopTrigger::Event(event.thread, event.position?);
        Some(DebuggerStop {
            step: Some(event.number),
            ..DebuggerStop::new(trigger, vec![line], None, event.at.as_ref())
        })
    }
}

impl DebuggerScriptInput {
    /// Lists the places at which the debugger can stop when it replays a finding. `is_traced` says whether the run is the one that the
    /// finding's trace describes.
    pub fn new(finding: Option<&Finding>, is_traced: bool) -> DebuggerScriptInput {
        let finding = finding.map(reading::sanitised);
        let trace = finding.iter().flat_map(|f| &f.story).filter(|_| is_traced);
        let events: Vec<DebuggerStop> = trace
            .flat_map(|t| &t.events)
            .filter_map(DebuggerStop::from_trace_event)
            .collect();
        let end = finding
            .as_ref()
            .map_or_else(|| DebuggerStop::from_trigger(StopTrigger::End), stop_at_end_of_run);
        let decisive = match &finding {
            Some(finding) => stop_at_cause(finding, &events).unwrap_or_else(|| end.clone()),
            None => DebuggerStop::from_trigger(StopTrigger::Race),
        };
        DebuggerScriptInput {
            title: finding.map(|f| format!("{}: {}", f.id, words::summary(&f))),
            stops: [decisive, end].into_iter().chain(events).collect(),
            dependency_directories: deadheat_model::Known::Dependency.name_patterns(),
            checkouts_in_usr: deadheat_model::Known::Checkout.name_patterns(),
        }
    }
}

/// The stop at which the finding's cause is visible. `None` if that is the end of the run.
fn stop_at_cause(finding: &Finding, events: &[DebuggerStop]) -> Option<DebuggerStop> {
    if let [first, second] = &finding.accesses[..] {
        let line = match finding.evidence {
            Some(Evidence::Unordered) => format!(
                "{} has made its access at {}, and {} is about to make its own at {}; nothing orders the two",
                first.thread.label(),
                first.place(),
                second.thread.label(),
                second.place()
            ),
            _ => "both threads are paused before their accesses".into(),
        };
        return Some(DebuggerStop::new(StopTrigger::Race, vec![line], None, None));
    }
    if let Some(misuse) = &finding.misuse {
        let line = format!("{} {}", misuse.thread.label(), misuse.what);
        return Some(DebuggerStop::new(
            StopTrigger::Misuse,
            vec![line],
            None,
            synchronising_frame(&misuse.stack),
        ));
    }
    if let Some(weak) = &finding.weak_memory {
        let load = weak.stale_reads.first().and_then(|read| user_frame(&read.load.stack));
        return Some(DebuggerStop::new(
            StopTrigger::StaleRead,
            weak.explanation_lines(),
            None,
            load,
        ));
    }
    let swap = finding.story.as_ref().and_then(|trace| trace.swap.as_ref());
    let event = |number| {
        let mut stop = events.iter().find(|stop| stop.step == Some(number))?.clone();
        stop.lines.extend(swap.map(story::swapped));
        Some(stop)
    };
    if let Some(gap) = finding.frame_where_preempted_thread_resumes()
        && let Some(stop) = swap.and_then(|swap| event(swap.second))
    {
        let frame = Some(gap.clone());
        return Some(DebuggerStop { frame, ..stop });
    }
    if let Some(block) = &finding.freed {
        let line = format!("{} {}", block.used.thread.label(), block.does);
        return Some(DebuggerStop::new(
            StopTrigger::FreedUse,
            vec![line],
            None,
            user_frame(&block.used.stack),
        ));
    }
    if ends_with_stuck_threads(finding) {
        return None;
    }
    let overtaking = event(swap?.first)?;
    let frame = synchronising_frame(&swap?.first_stack).cloned().or(overtaking.frame);
    Some(DebuggerStop { frame, ..overtaking })
}

/// Whether the finding's run ends with stuck threads: in a deadlock, a lost wake-up or a hang.
pub fn ends_with_stuck_threads(finding: &Finding) -> bool {
    matches!(
        finding.kind,
        FindingKind::Deadlock | FindingKind::LostWakeup | FindingKind::Hang
    )
}

fn stop_at_end_of_run(finding: &Finding) -> DebuggerStop {
    let mut stop = DebuggerStop::from_trigger(StopTrigger::End);
    let blocked = finding.blocked_threads();
    let waits = blocked
        .iter()
        .map(|w| format!("{} waits for {}", w.thread.label(), w.wants));
    stop.lines.extend(waits);
    stop.lines.extend(finding.tasks.iter().filter_map(|task| {
        let at = task.await_point()?.place();
        Some(format!("task {} is suspended at {at}", task.function))
    }));
    if let Some(waiting) = blocked.first() {
        stop.thread = Some(waiting.thread.number);
        stop.frame = synchronising_frame(&waiting.stack).cloned();
    }
    stop
}
