//! A failure that is decided inside one call of a dependency. The user's lines then only say which call that is.

use crate::call::{Call, is_statement};
use crate::finding::{Finding, Frame};
use crate::frame::is_same_place;
use crate::{reading, words};

/// A thread is preempted between two steps of one call.
pub(crate) struct Window<'a> {
    /// The dependency's statements before and after the preemption.
    pub before: &'a Frame,
    pub after: &'a Frame,
    /// The user's statement.
    pub call: Frame,
    /// The thread.
    pub thread: u32,
}

impl Window<'_> {
    /// The function, with its crate and version if those are known.
    pub fn function(&self) -> String {
        let name = words::short(&self.after.function);
        reading::dependency(self.after).map_or(format!("`{name}`"), |dependency| format!("`{name}` ({dependency})"))
    }
}

/// The frames of dependencies inside the user's innermost statement, outermost first.
fn inside(stack: &[Frame]) -> Vec<&Frame> {
    let end = stack.iter().position(is_statement).unwrap_or(0);
    stack[..end]
        .iter()
        .rev()
        .filter(|frame| frame.is_application())
        .collect()
}

impl Finding {
    /// The window that decides this failure, if it is inside a dependency. One inside a lock says nothing about the cause.
    pub(crate) fn window_in_dependency(&self) -> Option<Window<'_>> {
        let swap = self
            .story
            .as_ref()?
            .swap
            .as_ref()
            .filter(|_| self.accesses.is_empty())?;
        let (call, earlier) = (
            Call::of(&swap.second_stack, false)?,
            Call::of(&swap.previous_stack, false)?,
        );
        if call.effect.is_some() || !is_same_place(&call.at, &earlier.at) {
            return None;
        }
        let mut pairs = inside(&swap.previous_stack).into_iter().zip(inside(&swap.second_stack));
        let (before, after) = pairs.find(|(before, after)| !is_same_place(before, after))?;
        Some(Window {
            before,
            after,
            call: call.at,
            thread: self.decisive_events()?[1].thread,
        })
    }
}
