//! Where a finding is in the user's code, as opposed to a standard library or a dependency.

use crate::finding::{Access, Finding, Frame, Waiting};
use crate::frame::{is_same_line_and_column, user_frame, user_frames};
use deadheat_model::FindingKind;

/// The user's statement that locks or waits, looking through wrappers such as `Mutex::Lock`.
pub(crate) fn synchronising_frame(stack: &[Frame]) -> Option<&Frame> {
    let frames = user_frames(stack);
    frames
        .iter()
        .find(|frame| !frame.is_lock_or_wait_wrapper())
        .or(frames.first())
        .copied()
}

impl Access {
    /// The words for an empty list of locks. Rust's locks are inferred from atomic operations, which misses the readers of an `RwLock`.
    pub(crate) fn words_for_no_lock(&self) -> &'static str {
        match self.stack.iter().any(|frame| frame.file.ends_with(".rs")) {
            true => "no known lock",
            false => "no lock",
        }
    }

    /// Whether the access is written in the user's code, and not inside a library function that it calls.
    pub fn is_direct(&self) -> bool {
        match self.stack.first().filter(|top| !top.file.is_empty()) {
            Some(top) => Frame { line: 1, ..top.clone() }.of_user(),
            None => self.statement_frame().of_user(),
        }
    }

    /// The frames of the user's code, innermost first. The compiler's record of a direct access replaces the line table's,
    /// which optimisation blurs.
    pub fn user_frames(&self) -> Vec<Frame> {
        let mut stack = self.stack.clone();
        let statement = self.statement_frame();
        match stack.first_mut() {
            Some(_) if !self.is_direct() || self.line == 0 => {}
            Some(top) if top.file_name() == statement.file_name() => (top.line, top.column) = (self.line, self.column),
            _ => stack.insert(0, statement),
        }
        user_frames(&stack).into_iter().cloned().collect()
    }

    fn statement_frame(&self) -> Frame {
        Frame {
            function: self.function.clone(),
            file: self.file.clone(),
            directory: self.directory.clone(),
            line: self.line,
            column: self.column,
            ..Frame::default()
        }
    }
}

impl Finding {
    /// The first location in the user's code: an access, the place of a misuse or a wait, the gap of an atomicity
    /// violation, or where the program failed. None without debug information, or for a failure without a trace or a stack.
    pub fn location(&self) -> Option<Frame> {
        let mut frames: Vec<Frame> = self
            .accesses
            .iter()
            .flat_map(|a| a.user_frames().into_iter().next())
            .collect();
        let stale = self.weak_memory.iter().flat_map(|weak| weak.involved_operations());
        frames.extend(stale.filter_map(|operation| user_frame(&operation.stack)).cloned());
        frames.extend(self.tasks.iter().filter_map(|task| task.await_point()).cloned());
        let waiting = self.blocked_threads().into_iter().map(|thread| &thread.stack);
        let misused = self.misuse.iter().flat_map(|misuse| [&misuse.stack, &misuse.taken]);
        frames.extend(waiting.chain(misused).filter_map(|s| synchronising_frame(s)).cloned());
        frames.extend(self.frame_where_preempted_thread_resumes().cloned());
        let freed = self.freed.iter().map(|block| &block.used);
        frames.extend(
            freed
                .chain(&self.ended_at)
                .filter_map(|p| user_frame(&p.stack))
                .cloned(),
        );
        frames.extend(
            self.swapped_stacks()
                .into_iter()
                .filter_map(synchronising_frame)
                .cloned(),
        );
        let events = self.story.iter().flat_map(|story| &story.events);
        frames.extend(
            events
                .filter_map(|event| event.at.clone())
                .filter(|frame| frame.line > 0),
        );
        user_frame(&frames).cloned()
    }

    /// The stacks of the two events whose order decides the outcome: the delayed one, then the one that overtook it.
    pub(crate) fn swapped_stacks(&self) -> Vec<&[Frame]> {
        let Some((story, swap)) = self.story.as_ref().and_then(|s| Some((s, s.swap.as_ref()?))) else {
            return Vec::new();
        };
        let events = [(swap.second, &swap.second_stack), (swap.first, &swap.first_stack)];
        let stacks = events.map(|(number, stack)| match stack.is_empty() {
            // Older reports have one frame of each event.
            true => story
                .events
                .iter()
                .find(|e| e.number == number)
                .map_or(&[][..], |e| e.at.as_slice()),
            false => &stack[..],
        });
        stacks.into()
    }

    /// Where the preempted thread of an atomicity violation resumes, in the innermost function that contains both steps that should be
    /// atomic.
    pub(crate) fn frame_where_preempted_thread_resumes(&self) -> Option<&Frame> {
        let swap = self.story.as_ref()?.swap.as_ref();
        let swap = swap.filter(|_| self.kind == FindingKind::AtomicityViolation)?;
        let resumed = self.swapped_stacks()[0];
        let (before, after) = (user_frames(&swap.previous_stack), user_frames(resumed));
        let mut from_outside = after.iter().rev().zip(before.iter().rev());
        match from_outside.find(|(a, b)| !is_same_line_and_column(a, b)) {
            Some((after, before)) if after.function == before.function && !after.is_lock_or_wait_wrapper() => {
                Some(after)
            }
            _ => synchronising_frame(resumed),
        }
    }

    /// The waiting threads that make a deadlock: those in a cycle, else those that do not merely join another.
    pub(crate) fn blocked_threads(&self) -> Vec<&Waiting> {
        let holder = |waiting: &&Waiting| self.threads.iter().find(|t| Some(t.thread.number) == waiting.holder);
        let is_in_cycle = |start: &&Waiting| {
            let mut chain = std::iter::successors(holder(start), holder).take(self.threads.len());
            chain.any(|waiting| waiting.thread.number == start.thread.number)
        };
        let tiers = [
            self.threads.iter().filter(is_in_cycle).collect::<Vec<_>>(),
            self.threads
                .iter()
                .filter(|t| holder(t).is_none() && !is_join_in_rust_library(&t.stack))
                .collect(),
            self.threads.iter().collect(),
        ];
        tiers
            .into_iter()
            .find(|threads| !threads.is_empty())
            .unwrap_or_default()
    }
}

/// Whether the wait is Rust's `thread::scope` or test harness waiting for other threads to end.
fn is_join_in_rust_library(stack: &[Frame]) -> bool {
    let mut library = stack.iter().take_while(|frame| !frame.of_user());
    library.any(|frame| frame.file.ends_with("std/src/thread/scoped.rs") || frame.file.contains("library/test/src/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(function: &str, directory: &str, file: &str) -> Frame {
        Frame {
            function: function.into(),
            directory: directory.into(),
            file: file.into(),
            line: 1,
            ..Frame::default()
        }
    }

    #[test]
    fn waiting_for_a_scope_is_a_join_but_waiting_inside_it_is_not() {
        let [park, scope, user] = [
            "library/std/src/thread/mod.rs",
            "library/std/src/thread/scoped.rs",
            "src/lib.rs",
        ]
        .map(|file| frame("f", "", file));
        assert!(is_join_in_rust_library(&[park.clone(), scope.clone(), user.clone()]));
        assert!(!is_join_in_rust_library(&[park, user, scope]));
    }

    #[test]
    fn a_wait_is_placed_in_the_caller_of_a_lock_wrapper() {
        let stack = ["port::Mutex::Lock()", "MutexLock::MutexLock(Mutex*)", "unblock", "main"];
        let stack = stack.map(|function| frame(function, "", "db.cc"));
        assert_eq!(synchronising_frame(&stack), Some(&stack[2]));
    }
}
