//! The story of a minimised run in words: what matters of its events, in order.
//!
//! What matters: what is done to the objects of the two decisive events, to what the threads of a deadlock wait for
//! and hold, and to what a thread was about to touch when it lost the turn. Of the rest nothing is told.
//!
//! Of a long story the beginning, what is around the two decisive events, and the end are told; what is between is
//! counted. Each distinct stack is symbolised once, so the cost is that of a few passes over the steps.

mod fields;
mod folding;
mod sentences;

use crate::findings::describe::{Described, Names, ending};
use crate::findings::tasks;
use crate::program::context::Context;
use deadheat_confirm::Outcome;
use deadheat_confirm::Proof;
use deadheat_confirm::minimise::{Story, Swap};
use deadheat_model::{ByteRange, Evidence, ObjectId, ObjectKind, ThreadId, WaitReason};
use deadheat_report::debugger::Position;
use deadheat_report::finding::{self, Event};
use deadheat_wire::record::{Deadlock, Step, StepKind};
use std::collections::{HashMap, HashSet};

/// Most events told; the others are counted.
const MOST: usize = 40;
/// The beginning has this many times less room than the end.
const BEGINNING: usize = 3;
/// If nothing is known to decide a run, the objects of this many last steps matter.
const LAST_STEPS: usize = 4;

/// What the events of a story must touch.
#[derive(Default)]
struct Matter {
    objects: HashSet<(ObjectKind, ObjectId)>,
    bytes: Vec<ByteRange>,
}

impl Matter {
    fn of(story: &Story, deadlock: Option<&Deadlock>, fails: bool) -> Matter {
        let mut matter = Matter::default();
        if let Some(swap) = &story.swap {
            matter.add(&story.steps[swap.first]);
            matter.add(&story.steps[swap.second]);
        }
        if let Some(window) = story.window {
            matter.add(&story.steps[window.opens]);
        }
        for waiting in deadlock.iter().flat_map(|d| &d.threads) {
            match waiting.reason {
                WaitReason::Object(kind, object) => {
                    matter.objects.insert((kind, object));
                    // Such a lock is taken by atomic operations on its word.
                    if matches!(kind, ObjectKind::Futex | ObjectKind::LockWord) {
                        matter.bytes.push(ByteRange {
                            start: object.address,
                            len: 1,
                        });
                    }
                }
                WaitReason::Join(thread) => {
                    matter.objects.insert((ObjectKind::Thread, end_of(thread)));
                }
                _ => {}
            }
            matter.objects.extend(waiting.held.iter().map(|h| (h.kind, h.object)));
        }
        let lost: HashSet<u64> = story.switches.iter().filter(|s| s.preempts).map(|s| s.step).collect();
        for step in story.steps.iter().filter(|s| lost.contains(&s.step)) {
            matter.add(step);
        }
        let is_undecided = fails && matter.objects.is_empty() && matter.bytes.is_empty();
        if is_undecided {
            story.steps.iter().rev().take(LAST_STEPS).for_each(|step| matter.add(step));
        }
        if is_undecided || fails && story.switches.last().is_some_and(|last| last.timeout) {
            // A check may fail because it has waited in vain for a thread that is stuck.
            let last: HashMap<ThreadId, &Step> = story.steps.iter().map(|step| (step.thread, step)).collect();
            let waits = last.into_values().filter(|step| step.kind == StepKind::Waits);
            matter.objects.extend(waits.filter_map(|step| step.object));
        }
        matter
    }

    fn add(&mut self, step: &Step) {
        self.objects.extend(step.object);
        self.bytes.extend(step.access.map(|a| a.bytes));
    }

    fn has(&self, step: &Step) -> bool {
        let is_word = |address: u64| self.bytes.iter().any(|bytes| bytes.start == address);
        step.object
            .is_some_and(|o| self.objects.contains(&o) || o.0 == ObjectKind::Futex && is_word(o.1.address))
            || step
                .access
                .is_some_and(|a| self.bytes.iter().any(|b| b.overlaps(a.bytes)))
    }
}

fn end_of(thread: ThreadId) -> ObjectId {
    ObjectId {
        address: thread.0.into(),
        generation: 0,
    }
}

/// Whether a test harness judged this run, so that another one may pass with any exit status.
fn is_judged_by_harness(run: &deadheat_confirm::Run) -> bool {
    matches!(run.judgement, Some(deadheat_confirm::harness::Judgement::Rejected(_)))
}

/// The story of a shown execution, if it is minimised.
pub fn of(names: &mut Names<'_>, shown: &Proof) -> Option<finding::Story> {
    // A trace that ends before the failure would point at innocent code. A hang, however, repeats what its trace shows.
    let shows_cause =
        |story: &&Story| !story.is_cut || story.swap.is_some() || Outcome::of(&shown.run) == Outcome::Hang;
    let story = shown.story.as_ref().filter(shows_cause)?;
    let context = Context::of(&shown.run.records, story.process);
    let torn = shown.run.records.meetings.iter().any(|m| m.torn);
    let mut plot = Plot {
        torn,
        ..Plot::default()
    };
    let deadlock = shown.run.records.deadlock.as_ref();
    let own = deadlock.filter(|d| d.process == story.process);
    // The end of a run that passes says nothing about its race.
    let fails = shown.evidence != Evidence::Unordered || Outcome::of(&shown.run).as_harm().is_some();
    let matter = Matter::of(story, own.map(|d| &d.record), fails);
    plot.follow(story, &matter);
    let is_sequential = deadheat_confirm::weak::choices(&shown.run).is_empty();
    let mut teller = Teller {
        described: names.of(&context),
        torn,
        process: shown.run.records.name(story.process).0,
        // A stale read in the user's own lock is the fault.
        folds_wrappers: is_sequential,
        has_values: is_sequential,
    };
    let decisive: Vec<usize> = story.swap.iter().flat_map(|swap| [swap.first, swap.second]).collect();
    let window = story.window.map(|window| [window.opens, window.observes]);
    let kept = Vec::from_iter(decisive.iter().chain(window.iter().flatten()).copied());
    teller.fold(&mut plot, &story.steps, &kept);
    let numbers = |swap: &Swap| Some((plot.number(swap.first)?, plot.number(swap.second)?));
    if plot.events.is_empty() {
        return None;
    }
    let swapped = story.swap.as_ref().and_then(numbers);
    let told = chosen(plot.events.len(), swapped);
    let events = told.iter().map(|n| teller.event(*n, &plot.events[*n], story));
    let mut events: Vec<Event> = events.collect();
    let threads = decisive.iter().map(|step| teller.thread(&story.steps[*step])).collect();
    let (passing, second_in_passing) = passing(&mut teller, story, &matter).unwrap_or_default();
    let window = window.and_then(|steps| {
        let [opens, observes] = steps.map(|step| {
            plot.number(step)
                .map(|n| teller.event(n, &plot.events[n], story))
        });
        Some(Box::new(finding::Window {
            opens: opens?,
            observes: observes?,
        }))
    });
    let swap = story
        .swap
        .as_ref()
        .zip(swapped)
        .map(|(swap, (first, second))| finding::Swap {
            first: first as u32 + 1,
            second: second as u32 + 1,
            outcome: match swap.outcome {
                // Such runs are ended after their first rounds.
                Outcome::Exit(0) if shown.plan.extension.second.max_steps > 0 => "the program goes on".into(),
                Outcome::Exit(0) if is_judged_by_harness(&shown.run) => "the test passes".into(),
                _ => ending(&swap.outcome),
            },
            first_stack: teller.stack(&story.steps[swap.first]),
            second_stack: teller.stack(&story.steps[swap.second]),
            previous_stack: previous_use(&story.steps, swap.second).map_or_else(Vec::new, |step| teller.stack(step)),
            first_preempted: preemption_within(story, swap).map(|steps| steps.map(|step| teller.stack(step))),
            passing,
            second_in_passing,
            window,
            fails_later: story.fails_later,
        });
    // Last, because only the first mention of a heap block says where it was allocated.
    for (event, index) in events.iter_mut().zip(&told) {
        let step = plot.events[*index].step;
        let locks = story.details.steps.get(&step).map_or(&[][..], |facts| &facts.locks);
        event.locks = locks.iter().map(|held| teller.described.lock(held)).collect();
        event.stack = teller.stack(&story.steps[step]);
    }
    let fields = fields::of(&mut teller.described, &events, &story.steps);
    let tasks = tasks::traced(&mut teller.described, &story.details, &events);
    Some(finding::Story {
        preemptions: story.preemptions(),
        stalled_ms: shown
            .run
            .records
            .ended
            .as_ref()
            .map_or(0, |end| (end.hurried_ns + 500_000) / 1_000_000),
        ready: story.ready.as_ref().map(|ready| ready.iter().map(|thread| thread.0).collect()),
        left_out: (plot.events.len() - told.len()) as u32,
        swap,
        events,
        threads,
        tasks,
        fields,
    })
}

/// The events of the passing run at the objects that matter in the failing one, and the number of the swap's second event.
/// None if that event is not among them, as when its object has another address there.
fn passing(teller: &mut Teller<'_>, failing: &Story, matter: &Matter) -> Option<(Vec<Event>, u32)> {
    let (story, second) = (failing.passing.as_ref()?, failing.swap.as_ref()?.second);
    let wanted = &failing.steps[second];
    let is_same = |step: &Step| (step.thread, step.kind, &step.stack) == (wanted.thread, wanted.kind, &wanted.stack);
    let earlier = failing.steps[..second].iter().filter(|step| is_same(step)).count();
    let (second, _) = story
        .steps
        .iter()
        .enumerate()
        .filter(|(_, step)| is_same(step))
        .nth(earlier)?;
    let mut plot = Plot::default();
    plot.follow(story, matter);
    teller.fold(&mut plot, &story.steps, &[second]);
    let second = plot.number(second)?;
    let events = chosen(plot.events.len(), Some((second, second))).into_iter();
    let events = events.map(|n| Event {
        position: None,
        ..teller.event(n, &plot.events[n], story)
    });
    Some((events.collect(), second as u32 + 1))
}

/// The steps before and after the last preemption of the swap's first thread, before the other one continues.
fn preemption_within<'s>(story: &'s Story, swap: &Swap) -> Option<[&'s Step; 2]> {
    let thread = story.steps[swap.first].thread;
    let is_lost = |step: &Step| story.switches.iter().any(|switch| switch.preempts && switch.step == step.step);
    let resumed = story.steps[swap.second].thread;
    let between = story.steps[swap.first..].iter().take_while(|step| step.thread != resumed);
    let own = Vec::from_iter(between.filter(|step| step.thread == thread));
    own.windows(2).rfind(|pair| is_lost(pair[1])).map(|pair| [pair[0], pair[1]])
}

/// The last step before this one in which its thread used the same object.
fn previous_use(steps: &[Step], index: usize) -> Option<&Step> {
    let step = &steps[index];
    let mut matter = Matter::default();
    matter.add(step);
    steps[..index]
        .iter()
        .rfind(|s| s.thread == step.thread && matter.has(s))
}

/// Which of so many events are told, ascending: the nearest to the beginning, to the swapped ones and to the end.
fn chosen(all: usize, swapped: Option<(usize, usize)>) -> Vec<usize> {
    let far = |n: usize| {
        let ends = (n * BEGINNING).min(all - 1 - n);
        swapped.map_or(ends, |(a, b)| ends.min(n.abs_diff(a)).min(n.abs_diff(b)))
    };
    let mut told: Vec<usize> = (0..all).collect();
    told.sort_by_key(|n| far(*n));
    told.truncate(MOST);
    told.sort_unstable();
    told
}

/// Something to be told: a step, and what of it.
#[derive(Clone, Debug)]
struct Told {
    /// Index of the step.
    step: usize,
    part: Part,
    /// Its place in the user's code, once the plot is folded.
    piece: Option<folding::Piece>,
}

impl Told {
    fn is_wait(&self, steps: &[Step]) -> bool {
        self.part == Part::Waits || steps[self.step].kind == StepKind::Waits
    }
}

/// What of a step is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// All of it.
    Whole,
    /// That its thread lost the turn before it.
    Interrupted,
    /// What was left of it when the thread had the turn again.
    Resumed,
    /// That the thread waits for its object.
    Waits,
}

/// The events of a story, without names.
#[derive(Default)]
struct Plot {
    events: Vec<Told>,
    /// The event that tells of a step, by indices.
    of_step: HashMap<usize, usize>,
    /// What a thread that lost the turn was about to do.
    pending: HashMap<ThreadId, usize>,
    /// The latest step of each thread.
    latest: HashMap<ThreadId, usize>,
    /// Whether statements that read and write come apart where they are interrupted.
    torn: bool,
}

impl Plot {
    /// Index of the event that tells of a step.
    fn number(&self, step: usize) -> Option<usize> {
        self.of_step.get(&step).copied()
    }

    fn follow(&mut self, story: &Story, matter: &Matter) {
        let mut switches = story.switches.iter().peekable();
        for (at, step) in story.steps.iter().enumerate() {
            while let Some(switch) = switches.next_if(|s| s.step < step.step) {
                self.resume(switch.to);
            }
            let before = self.latest.insert(step.thread, at);
            if !matter.has(step) && !story.details.is_interrupted(at) {
                continue;
            }
            if switches.peek().is_some_and(|s| s.step == step.step && s.preempts) {
                self.push(at, Part::Interrupted);
                self.pending.insert(step.thread, at);
                continue;
            }
            if step.kind == StepKind::Waits && self.waits(at, before, &story.steps) {
                continue;
            }
            self.push(at, Part::Whole);
        }
        for switch in switches {
            self.resume(switch.to);
        }
    }

    /// The thread goes on with what it was about to do.
    fn resume(&mut self, thread: ThreadId) {
        if let Some(at) = self.pending.remove(&thread) {
            let read = self.number(at).filter(|_| self.torn);
            self.push(at, Part::Resumed);
            // What others do comes before or after the read of a statement that came apart.
            self.of_step.extend(read.map(|event| (at, event)));
        }
    }

    /// Whether the thread's step before was to come for what it waits for now: that is told in one.
    fn waits(&mut self, at: usize, before: Option<usize>, steps: &[Step]) -> bool {
        let same = before.filter(|b| steps[at].object.is_some() && steps[*b].object == steps[at].object);
        let Some(event) = same.and_then(|b| self.number(b)) else {
            return false;
        };
        self.events[event].part = Part::Waits;
        self.of_step.insert(at, event);
        true
    }

    fn push(&mut self, step: usize, part: Part) {
        self.of_step.insert(step, self.events.len());
        self.events.push(Told {
            step,
            part,
            piece: None,
        });
    }
}

struct Teller<'n> {
    described: Described<'n>,
    /// Whether statements that read and write come apart where they are interrupted.
    torn: bool,
    /// The name of the trace's process.
    process: u64,
    /// Whether the steps inside the user's own lock functions are folded.
    folds_wrappers: bool,
    /// Whether each load reads what is in memory, which a stale one does not.
    has_values: bool,
}

impl Teller<'_> {
    fn stack(&mut self, step: &Step) -> Vec<finding::Frame> {
        self.described.stack(&step.stack, step.access.is_some())
    }

    fn fold(&mut self, plot: &mut Plot, steps: &[Step], decisive: &[usize]) {
        folding::fold(plot, steps, decisive, self.folds_wrappers, &mut self.described);
    }

    fn thread(&mut self, step: &Step) -> finding::Thread {
        let stack = self.stack(step);
        self.described.standing(step.thread, &stack)
    }

    /// The event with this index.
    fn event(&mut self, index: usize, told: &Told, story: &Story) -> Event {
        let (steps, facts) = (&story.steps, story.details.steps.get(&told.step));
        let step = &steps[told.step];
        // Inside a library's call, the value is that of a private word.
        let is_own = told.part != Part::Interrupted && told.piece.as_ref().is_none_or(|piece| !piece.is_inside);
        let access = step.access.filter(|access| is_own && self.has_values && !self.described.sites.is_on_sync_object(access.site));
        let access = access.filter(|access| self.described.descriptor(access.bytes.start).is_none());
        let value = |scalar: Option<u64>| finding::value(&scalar?.to_le_bytes(), access?.bytes.len);
        let after = value(facts.and_then(|facts| facts.after));
        let is_known = after.is_some() || access.is_some_and(|access| !access.kind.writes());
        let at = told.piece.as_ref().map(|piece| piece.call.at.clone()).or_else(|| {
            let stack = self.stack(step);
            finding::own(&stack).or(stack.first()).cloned()
        });
        let mut sentence = sentences::of(told, steps, self.torn, &mut self.described);
        if told.is_wait(steps) && story.is_wait_interrupted(told.step) {
            sentence.does += deadheat_report::trace::INTERRUPTED;
        }
        Event {
            number: index as u32 + 1,
            thread: step.thread.0,
            does: sentence.does,
            effect: sentence.effect,
            object: sentence.object,
            before: value(facts.and_then(|facts| facts.before)).filter(|_| is_known),
            after,
            task: tasks::number(&story.details, facts.and_then(|facts| facts.task)),
            locks: Vec::new(),
            stack: Vec::new(),
            at,
            position: Some(Position {
                process: self.process,
                step: step.step,
                resumed: told.part == Part::Resumed,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_story_is_told_whole() {
        assert_eq!(chosen(0, None), [0; 0]);
        assert_eq!(chosen(MOST, Some((0, 3))).len(), MOST);
    }

    #[test]
    fn of_a_long_story_beginning_swap_and_end_are_told() {
        let told = chosen(10_000, Some((2_000, 7_000)));
        assert_eq!(told.len(), MOST);
        for n in [0, 1, 1_999, 2_000, 2_001, 6_999, 7_000, 7_001, 9_998, 9_999] {
            assert!(told.contains(&n), "{n}: {told:?}");
        }
        assert!(told.is_sorted());
        // Without a swap the end has most of the room.
        let told = chosen(10_000, None);
        assert!(told.iter().filter(|n| **n < 5_000).count() < MOST / 3 && told[0] == 0);
    }
}
