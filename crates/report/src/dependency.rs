//! Finds the statements of a finding that are inside dependencies. The user's own lines then only show which calls lead there.

use crate::call::{Call, is_statement};
use crate::finding::{Event, Finding, Frame, Swap};
use crate::frame::is_same_place;
use crate::trace::Effect;
use crate::{reading, words};

/// A preemption of a thread between two steps of one call into a dependency.
pub(crate) struct Window<'a> {
    /// The dependency's statement before the preemption. The next field, `after`, is the one after it.
    pub before: &'a Frame,
    pub after: &'a Frame,
    /// The user's statement that calls the dependency.
    pub call: Frame,
    /// The number of the preempted thread.
    pub thread: u32,
}

impl<'a> Window<'a> {
    /// The preemption window between two steps, if both are in one call of a dependency. A window inside a lock or unlock call is left out,
    /// since it says nothing about the cause.
    fn between(earlier: &'a [Frame], later: &'a [Frame], thread: u32) -> Option<Window<'a>> {
        let (call, earlier_call) = (Call::of(later, false)?, Call::of(earlier, false)?);
        if call.effect.is_some() || !is_same_place(&call.at, &earlier_call.at) {
            return None;
        }
        let mut pairs = inside(earlier).into_iter().zip(inside(later));
        let (before, after) = pairs.find(|(before, after)| !is_same_place(before, after))?;
        Some(Window {
            before,
            after,
            call: call.at,
            thread,
        })
    }

    /// The dependency's function in which the thread is preempted, with its crate and version if those are known.
    pub fn function(&self) -> String {
        function(self.after)
    }
}

/// The function of a frame, with its crate and version if those are known.
pub(crate) fn function(frame: &Frame) -> String {
    let name = words::short(&frame.function);
    reading::dependency(frame).map_or(format!("`{name}`"), |dependency| format!("`{name}` ({dependency})"))
}

/// The frames of dependencies inside the user's innermost statement, outermost first. A library's own thread has no such statement.
fn inside(stack: &[Frame]) -> Vec<&Frame> {
    let end = stack.iter().position(is_statement).unwrap_or(stack.len());
    let frames = stack[..end].iter().rev();
    frames
        .filter(|frame| frame.is_application() && !frame.of_user())
        .collect()
}

/// Whether the function only wraps an atomic, a lock, a cell or a pointer.
fn is_wrapper(frame: &Frame) -> bool {
    const VERBS: [&str; 12] = [
        "load", "store", "swap", "compare", "fetch", "lock", "unlock", "with", "deref", "notify", "wait", "park",
    ];
    let name = words::short(&frame.function);
    let mut parts = name.rsplit("::");
    let own = parts.next().unwrap_or_default().trim_start_matches("try_");
    let is_primitive = |of: &str| {
        [
            "Atomic", "Mutex", "Lock", "Cell", "Guard", "Condvar", "atomic", "mutex", "lock",
        ]
        .iter()
        .any(|word| of.contains(word))
    };
    frame.file.contains("/loom/")
        || parts.next().is_some_and(is_primitive) && (own == "drop" || VERBS.iter().any(|verb| own.starts_with(verb)))
}

/// The innermost statement of a dependency in this stack, not counting wrappers of atomics, locks, cells and pointers.
pub(crate) fn statement(stack: &[Frame]) -> Option<&Frame> {
    let frames = inside(stack);
    let own = frames
        .iter()
        .position(|frame| is_wrapper(frame))
        .unwrap_or(frames.len());
    frames[..own].last().copied()
}

/// The stack's innermost statement in a dependency, if that dependency is a crate. Safe Rust cannot make a crate race, so the race is the
/// crate's fault.
pub(crate) fn statement_in_crate(stack: &[Frame]) -> Option<&Frame> {
    statement(stack).filter(|frame| reading::dependency(frame).is_some())
}

/// The statement of a dependency that has called the user's innermost function.
pub(crate) fn caller(stack: &[Frame]) -> Option<&Frame> {
    let callers = stack.iter().skip_while(|frame| !is_statement(frame)).skip(1);
    callers
        .take_while(|frame| !is_statement(frame))
        .find(|frame| frame.is_application())
}

impl Finding {
    fn failure_swap(&self) -> Option<&Swap> {
        self.story.as_ref()?.swap.as_ref().filter(|_| self.accesses.is_empty())
    }

    /// The preemption window that decides this failure, if it is inside a call of a dependency.
    pub(crate) fn window_in_dependency(&self) -> Option<Window<'_>> {
        let swap = self.failure_swap()?;
        Window::between(
            &swap.previous_stack,
            &swap.second_stack,
            self.decisive_events()?[1].thread,
        )
    }

    /// The preemption window of the thread that runs during the decisive preemption, if that thread is preempted inside a dependency too.
    pub(crate) fn other_window_in_dependency(&self) -> Option<Window<'_>> {
        let [before, after] = self.failure_swap()?.first_preempted.as_ref()?;
        Window::between(before, after, self.decisive_events()?[0].thread)
    }

    /// For each of the two steps whose order decides the failure, its statement in a dependency, if any. The later step comes first.
    pub(crate) fn steps_in_dependency(&self) -> [Option<(&Frame, &Event)>; 2] {
        let (Some(swap), Some([first, second])) = (self.failure_swap(), self.decisive_events()) else {
            return [None, None];
        };
        let is_lock_call = |stack| {
            Call::of(stack, false).is_some_and(|call| matches!(call.effect, Some(Effect::Locks | Effect::Unlocks)))
        };
        let steps = [(&swap.second_stack[..], second), (&swap.first_stack[..], first)];
        steps.map(|(stack, event)| Some((statement(stack).filter(|_| !is_lock_call(stack))?, event)))
    }
}
