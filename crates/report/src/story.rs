//! The story of a finding: its run's events, numbered, each thread in a lane of its own. The lanes of a page are
//! [`crate::html`]'s.

use crate::finding::{Event, Story, Swap};
use crate::text::who;
use crate::words;
use std::fmt::Write;

/// Columns of a lane.
const LANE: usize = 4;
/// Lanes side by side; more threads share the last.
const LANES: usize = 8;
/// Most events of a loop's round that is told once.
const ROUND: usize = 8;
/// The most rows with events that are shown without `--verbose`.
const MAX_ROWS: usize = 11;

/// The threads of a story, each with a lane, by number.
pub fn threads(story: &Story) -> Vec<u32> {
    let mut threads: Vec<u32> = story.events.iter().map(|e| e.thread).collect();
    threads.sort_unstable();
    threads.dedup();
    threads
}

/// A line of a story.
pub enum Row<'a> {
    /// So many events are not told.
    LeftOut(u32),
    /// A thread does something, over and over up to the event with the second number.
    Event(&'a Event, u32),
    /// The last so many events come again, so many times, up to the event with the last number.
    Again { events: u32, times: u32, last: u32 },
}

/// The lines of a story, in order. What a loop does over and over is told once; a round with an event that decides is
/// told like the first.
pub fn rows(story: &Story) -> Vec<Row<'_>> {
    let mut rows = Vec::new();
    let mut last = 0;
    let mut left = &story.events[..];
    while let Some(event) = left.first() {
        let gap = event.number.saturating_sub(last + 1);
        if gap > 0 {
            rows.push(Row::LeftOut(gap));
        }
        let (length, times) = round(left, story.swap.as_ref());
        last = left[length * times - 1].number;
        if length == 1 {
            rows.push(Row::Event(event, last));
        } else {
            rows.extend(left[..length].iter().map(|e| Row::Event(e, e.number)));
            rows.push(Row::Again {
                events: length as u32,
                times: times as u32 - 1,
                last,
            });
        }
        left = &left[length * times..];
    }
    rows
}

/// How many of the first events of one thread come again and again, and how often in all: what leaves most out.
fn round(events: &[Event], swap: Option<&Swap>) -> (usize, usize) {
    let same = |a: &Event, b: &Event| (a.thread, &a.does, &a.at) == (b.thread, &b.does, &b.at);
    let decides = |e: &Event| swap.is_some_and(|s| e.number == s.first || e.number == s.second);
    let (mut best, mut saved) = ((1, 1), 0);
    for length in 1..=ROUND.min(events.len()) {
        let own = |n: usize| events[n].thread == events[0].thread && events[n].number == events[0].number + n as u32;
        let told = |e: &Event| length > 1 && decides(e);
        let comes_again = |n: &usize| own(*n) && same(&events[*n], &events[*n - length]) && !told(&events[*n]);
        let again = (length..events.len()).take_while(comes_again).count() / length;
        // A round of several takes a line to say so.
        let fewer = (again * length).saturating_sub(usize::from(length > 1));
        if (0..length).all(own) && fewer > saved {
            (best, saved) = ((length, again + 1), fewer);
        }
    }
    best
}

/// What stands over a story.
pub fn heading(story: &Story) -> String {
    let preemptions = match story.preemptions {
        0 => "without a preemption".into(),
        n => format!("with {}", words::count(n.into(), "preemption")),
    };
    match story.stalled_ms {
        0 => format!("trace, {preemptions}:"),
        ms => format!("trace, {preemptions}, in which threads are delayed for {ms} ms, until a sleep or timeout ends:"),
    }
}

/// The other order of the two events that decide, and what comes of it.
pub fn swapped(swap: &Swap) -> String {
    // An operation before which its thread was preempted is listed where it began.
    let finished = if swap.second < swap.first { " finished" } else { "" };
    let (second, first, outcome) = (swap.second, swap.first, &swap.outcome);
    format!("with step {second}{finished} before step {first}: {outcome}")
}

/// Events that are not told.
pub fn left_out(count: u32) -> String {
    format!("({} left out)", words::count(count.into(), "step"))
}

/// A loop's further rounds.
pub fn again(events: u32, times: u32, last: u32) -> String {
    let often = match times {
        1 => "once".into(),
        times => format!("{times} times"),
    };
    format!("(the last {events} steps repeat {often}, to step {last})")
}

/// What a thread does, and how often if not once.
pub fn does(event: &Event, last: u32) -> String {
    match last - event.number + 1 {
        1 => format!("{}{}", event.does, value(event)),
        times => format!("{}, {times} times (to step {last})", event.does),
    }
}

/// The scalar that it reads or writes: ` = 1, was 0`.
pub fn value(event: &Event) -> String {
    match (&event.before, &event.after) {
        (Some(before), Some(after)) if before == after => format!(" = {after}, unchanged"),
        (Some(before), Some(after)) => format!(" = {after}, was {before}"),
        (Some(value), None) | (None, Some(value)) => format!(" = {value}"),
        (None, None) => String::new(),
    }
}

/// Its thread, or its task with the thread that runs it.
pub fn actor(event: &Event) -> String {
    match event.task {
        Some(task) => format!("task {task} on {}", who(event.thread)),
        None => who(event.thread),
    }
}

/// Where it does that: `(function at file:line)`, if it is known.
pub fn place(event: &Event) -> Option<String> {
    let at = event.at.as_ref().filter(|f| f.line > 0)?;
    Some(format!("({} at {})", words::short(&at.function), crate::reading::place(at)))
}

/// The story with at most `most` rows of events: those nearest to the decisive ones, or to the end.
pub fn shortened(story: &Story, marked: &[u32], most: usize) -> Story {
    let numbers = |row: &Row| match row {
        Row::Event(event, last) => Some(event.number..=*last),
        _ => None,
    };
    let shown: Vec<_> = rows(story).iter().filter_map(numbers).collect();
    let mut short = story.clone();
    if shown.len() > most {
        let decisive = story.swap.iter().flat_map(|swap| [swap.first, swap.second]);
        let decisive = decisive.chain(marked.iter().copied());
        let decisive = decisive.filter_map(|number| shown.iter().position(|row| row.contains(&number)));
        let centres: Vec<usize> = decisive.chain([shown.len() - 1]).collect();
        let mut indices: Vec<usize> = (0..shown.len()).collect();
        indices.sort_by_key(|index| centres.iter().map(|centre| centre.abs_diff(*index)).min());
        let is_kept = |event: &Event| indices[..most].iter().any(|index| shown[*index].contains(&event.number));
        short.events.retain(is_kept);
    }
    short
}

/// The story as lines of text. Without `verbose`, a long one is shortened, but keeps the events with the
/// `marked` numbers.
pub fn text(story: &Story, marked: &[u32], verbose: bool) -> String {
    let story = &if verbose { story.clone() } else { shortened(story, marked, MAX_ROWS) };
    let mut out = format!("  {}\n", heading(story));
    let threads = threads(story);
    for row in rows(story) {
        let _ = match row {
            Row::LeftOut(count) => writeln!(out, "        {}", left_out(count)),
            Row::Again { events, times, last } => writeln!(out, "        {}", again(events, times, last)),
            Row::Event(event, last) => {
                let lane = threads.iter().position(|t| *t == event.thread).unwrap_or(0);
                let indent = " ".repeat(lane.min(LANES - 1) * LANE);
                let at = place(event).map(|at| format!("  {at}")).unwrap_or_default();
                let (who, does) = (actor(event), does(event, last));
                writeln!(out, "  {:>4}  {indent}{who} {does}{at}", event.number)
            }
        };
    }
    if let Some(swap) = &story.swap {
        let _ = writeln!(out, "  {}", swapped(swap));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_thread_has_its_lane() {
        let event = |number, thread, does: &str| Event {
            number,
            thread,
            does: does.into(),
            ..Event::default()
        };
        let story = Story {
            preemptions: 1,
            stalled_ms: 0,
            threads: Vec::new(),
            ready: None,
            tasks: Vec::new(),
            fields: Vec::new(),
            events: vec![
                event(3, 1, "takes mutex `a`"),
                event(4, 2, "takes mutex `b`"),
                event(9, 1, "waits for mutex `b`"),
                event(10, 2, "updates `x`"),
                event(11, 2, "updates `x`"),
                event(12, 2, "updates `x`"),
            ],
            left_out: 6,
            swap: Some(Swap {
                first: 4,
                second: 9,
                outcome: "the program exits with status 0".into(),
                ..Swap::default()
            }),
        };
        let told = "  trace, with 1 preemption:\n        (2 steps left out)\n     3  T1 takes mutex `a`\n\
                    \u{20}    4      T2 takes mutex `b`\n        (4 steps left out)\n     9  T1 waits for mutex `b`\n\
                    \u{20}   10      T2 updates `x`, 3 times (to step 12)\n\
                    \u{20} with step 9 before step 4: the program exits with status 0\n";
        assert_eq!(text(&story, &[], false), told);
    }

    #[test]
    fn rounds_of_a_loop_are_told_once_but_for_the_events_that_decide() {
        let events = (1..=14).map(|number| Event {
            number,
            thread: 1,
            does: if number % 2 == 1 { "reads `x`" } else { "writes `x`" }.into(),
            ..Event::default()
        });
        let mut story = Story {
            preemptions: 0,
            stalled_ms: 0,
            threads: Vec::new(),
            ready: None,
            tasks: Vec::new(),
            fields: Vec::new(),
            events: events.collect(),
            left_out: 0,
            swap: None,
        };
        let told = "  trace, without a preemption:\n     1  T1 reads `x`\n     2  T1 writes `x`\n        \
                    (the last 2 steps repeat 6 times, to step 14)\n";
        assert_eq!(text(&story, &[], false), told);
        story.swap = Some(Swap {
            first: 2,
            second: 9,
            outcome: "the program exits with status 0".into(),
            ..Swap::default()
        });
        let numbers = rows(&story).into_iter().filter_map(|row| match row {
            Row::Event(event, _) => Some(event.number),
            _ => None,
        });
        assert_eq!(numbers.collect::<Vec<_>>(), [1, 2, 9, 10]);
    }
}
