//! Finds the statements of a finding that are inside dependencies. The user's own lines then only show which calls lead there.

use crate::call::{Call, is_statement};
use crate::finding::{Event, Finding, Frame, Swap};
use crate::frame::is_same_line_and_column;
use crate::trace::Effect;
use crate::{reading, words};

/// A preemption of a thread between two steps of one call into a dependency.
pub(crate) struct DependencyPreemption<'a> {
    /// The dependency's statement before the preemption. The next field, `after`, is the one after it.
    pub before: &'a Frame,
    pub after: &'a Frame,
    /// The user's statement that calls the dependency.
    pub call: Frame,
    /// The number of the preempted thread.
    pub thread: u32,
}

impl<'a> DependencyPreemption<'a> {
    /// The preemption of a thread between the two steps with these stacks, if both are in one call of a dependency. A preemption inside a
    /// lock or unlock call is left out, since it says nothing about the cause.
    fn between_stacks(earlier: &'a [Frame], later: &'a [Frame], thread: u32) -> Option<DependencyPreemption<'a>> {
        let (call, earlier_call) = (Call::of(later, false)?, Call::of(earlier, false)?);
        if call.effect.is_some() || !is_same_line_and_column(&call.at, &earlier_call.at) {
            return None;
        }
        let mut pairs = dependency_frames(earlier).into_iter().zip(dependency_frames(later));
        let (before, after) = pairs.find(|(before, after)| !is_same_line_and_column(before, after))?;
        Some(DependencyPreemption {
            before,
            after,
            call: call.at,
            thread,
        })
    }

    /// The dependency's function in which the thread is preempted, with its crate and version if those are known.
    pub fn function_label(&self) -> String {
        function_with_crate(self.after)
    }
}

/// The name of a frame's function for a message, in backticks, with its crate and version if those are known.
pub(crate) fn function_with_crate(frame: &Frame) -> String {
    let name = words::short(&frame.function);
    reading::dependency_name(frame).map_or(format!("`{name}`"), |dependency| format!("`{name}` ({dependency})"))
}

/// The frames of dependencies inside the user's innermost statement, outermost first. A library's own thread has no such statement.
fn dependency_frames(stack: &[Frame]) -> Vec<&Frame> {
    let end = stack.iter().position(is_statement).unwrap_or(stack.len());
    let frames = stack[..end].iter().rev();
    frames
        .filter(|frame| frame.is_user_or_dependency() && !frame.of_user())
        .collect()
}

/// Whether the function only wraps an atomic, a lock, a cell or a pointer.
fn is_primitive_wrapper(frame: &Frame) -> bool {
    const PRIMITIVE_METHOD_PREFIXES: [&str; 12] = [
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
        || parts.next().is_some_and(is_primitive)
            && (own == "drop" || PRIMITIVE_METHOD_PREFIXES.iter().any(|verb| own.starts_with(verb)))
}

/// The innermost statement of a dependency in this stack, not counting wrappers of atomics, locks, cells and pointers.
pub(crate) fn dependency_statement(stack: &[Frame]) -> Option<&Frame> {
    let frames = dependency_frames(stack);
    let own = frames
        .iter()
        .position(|frame| is_primitive_wrapper(frame))
        .unwrap_or(frames.len());
    frames[..own].last().copied()
}

/// The stack's innermost statement in a dependency, if that dependency is a crate. Safe Rust cannot make a crate race, so the race is the
/// crate's fault.
pub(crate) fn statement_in_dependency_crate(stack: &[Frame]) -> Option<&Frame> {
    dependency_statement(stack).filter(|frame| reading::dependency_name(frame).is_some())
}

/// The statement of a dependency that has called the user's innermost function.
pub(crate) fn calling_dependency_frame(stack: &[Frame]) -> Option<&Frame> {
    let callers = stack.iter().skip_while(|frame| !is_statement(frame)).skip(1);
    callers
        .take_while(|frame| !is_statement(frame))
        .find(|frame| frame.is_user_or_dependency())
}

impl Finding {
    fn step_order_deciding_failure(&self) -> Option<&Swap> {
        self.story.as_ref()?.swap.as_ref().filter(|_| self.accesses.is_empty())
    }

    /// The preemption that causes this failure, if the thread is preempted between two steps inside one call of a dependency.
    pub(crate) fn preemption_in_dependency(&self) -> Option<DependencyPreemption<'_>> {
        let swap = self.step_order_deciding_failure()?;
        DependencyPreemption::between_stacks(
            &swap.previous_stack,
            &swap.second_stack,
            self.events_whose_order_fails()?[1].thread,
        )
    }

    /// While one thread is preempted in the way that causes this failure, another thread runs. This is the preemption of that other thread,
    /// if it is inside a call of a dependency too.
    pub(crate) fn other_thread_dependency_preemption(&self) -> Option<DependencyPreemption<'_>> {
        let [before, after] = self.step_order_deciding_failure()?.first_preempted.as_ref()?;
        DependencyPreemption::between_stacks(before, after, self.events_whose_order_fails()?[0].thread)
    }

    /// For each of the two steps whose order decides the failure, its statement in a dependency, if any. The later step comes first.
    pub(crate) fn decisive_steps_in_dependency(&self) -> [Option<(&Frame, &Event)>; 2] {
        let (Some(swap), Some([first, second])) = (self.step_order_deciding_failure(), self.events_whose_order_fails())
        else {
            return [None, None];
        };
        let is_lock_call = |stack| {
            Call::of(stack, false).is_some_and(|call| matches!(call.effect, Some(Effect::Locks | Effect::Unlocks)))
        };
        let steps = [(&swap.second_stack[..], second), (&swap.first_stack[..], first)];
        steps.map(|(stack, event)| Some((dependency_statement(stack).filter(|_| !is_lock_call(stack))?, event)))
    }
}
