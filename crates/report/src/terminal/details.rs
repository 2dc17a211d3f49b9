//! Prints the details that follow a finding's source excerpt: its threads, its memory, and the result of each order of the accesses.

use super::frames;
use super::style::{BOLD, DIMMED, LINE_NUMBER_STYLE, paint};
use crate::call::is_statement;
use crate::finding::{Finding, Frame, Lock, Order, Thread, Waiting};
use crate::frame::user_frame;
use crate::{freed_block, names, words};
use deadheat_model::Verdict;
use std::fmt::{Result, Write};

/// The maximum number of waiting threads that are shown without `--verbose`.
const MAX_SHOWN_WAITING_THREADS: usize = 6;
const MAX_SHOWN_LOCKS_PER_THREAD: usize = 8;

/// Writes the details of one finding.
pub struct Details<'a> {
    pub out: &'a mut String,
    pub finding: &'a Finding,
    pub verbose: bool,
}

impl Details<'_> {
    pub fn write(&mut self) -> Result {
        let finding = self.finding;
        for line in &finding.output {
            writeln!(self.out, "  {} {line}", paint(LINE_NUMBER_STYLE, "output |"))?;
        }
        self.write_accesses()?;
        self.write_waiting_threads_and_tasks()?;
        self.write_sync_misuse()?;
        self.write_heap_block_history()?;
        if let Some(end) = finding
            .ended_at
            .as_ref()
            .filter(|end| self.is_stack_informative(&end.stack))
        {
            writeln!(self.out, "  {} ends the program", end.thread.label())?;
            let own = finding
                .trace_events()
                .iter()
                .filter(|event| event.thread == end.thread.number);
            frames::write_termination_stack(
                self.out,
                &end.stack,
                own.filter_map(|event| event.at.as_ref()),
                self.verbose,
            )?;
        }
        self.write_thread_creations()?;
        self.write_access_order_outcomes()?;
        for line in finding.weak_memory.iter().flat_map(|weak| weak.explanation_lines()) {
            writeln!(self.out, "  {line}")?;
        }
        Ok(())
    }

    fn write_stack_with_heading(&mut self, heading: String, stack: &[Frame]) -> Result {
        writeln!(self.out, "  {heading}")?;
        frames::write_stack(self.out, stack, false, self.verbose)
    }

    /// Writes the stack of a statement that is marked in the source excerpt, unless the stack would add nothing to that mark.
    fn write_stack_if_informative(&mut self, heading: String, stack: &[Frame]) -> Result {
        match self.is_stack_informative(stack) {
            true => self.write_stack_with_heading(heading, stack),
            false => Ok(()),
        }
    }

    fn is_stack_informative(&self, stack: &[Frame]) -> bool {
        let statements = stack.iter().filter(|frame| is_statement(frame)).count();
        !stack.is_empty() && (statements != 1 || self.verbose)
    }

    /// Writes the heading and the source location of the user's statement in one line, or with `--verbose` the whole stack.
    fn write_heading_with_location(&mut self, heading: String, stack: &[Frame]) -> Result {
        if self.verbose {
            return self.write_stack_with_heading(heading, stack);
        }
        let in_library = || user_frame(stack).filter(|frame| !frame.of_user());
        let at = stack.iter().find(|frame| is_statement(frame)).or_else(in_library);
        let at = at.map(frames::location_suffix).unwrap_or_default();
        writeln!(self.out, "  {heading}{at}")
    }

    fn describe_held_locks(&self, locks: &[Lock]) -> String {
        if locks.is_empty() {
            return "holding no lock".into();
        }
        let limit = if self.verbose {
            usize::MAX
        } else {
            MAX_SHOWN_LOCKS_PER_THREAD
        };
        let shown: Vec<String> = locks.iter().take(limit).map(words::lock).collect();
        match locks.len() - shown.len() {
            0 => format!("holding {}", shown.join(", ")),
            more => format!("holding {} and {more} more", shown.join(", ")),
        }
    }

    fn write_accesses(&mut self) -> Result {
        for access in &self.finding.accesses {
            let thread = paint(BOLD, access.thread.label());
            let locks = match &access.locks[..] {
                [] => format!("holding {}", access.words_for_no_lock()),
                locks => self.describe_held_locks(locks),
            };
            let function = access.user_frames().into_iter().next().map(|frame| frame.function);
            let function = names::function(function.as_ref().unwrap_or(&access.function));
            let act = words::act_in(self.finding, access);
            writeln!(self.out, "  {thread} {act}, {locks}, in {function}")?;
            frames::write_stack(self.out, &access.stack, true, self.verbose)?;
        }
        Ok(())
    }

    fn write_waiting_threads_and_tasks(&mut self) -> Result {
        let finding = self.finding;
        for task in &finding.tasks {
            self.write_stack_with_heading(paint(BOLD, words::suspended(task)).to_string(), &task.stack)?;
            if task.spawned.iter().any(is_statement) {
                self.write_heading_with_location("  it was spawned".into(), &task.spawned)?;
            }
        }
        for task in finding.running_tasks() {
            if task.spawned.iter().any(is_statement) {
                self.write_heading_with_location(format!("task {} was spawned", task.number), &task.spawned)?;
            }
        }
        let blocked = finding.involved_threads();
        let others = finding.threads.iter().filter(|waiting| !blocked.contains(waiting));
        let mut shown: Vec<&Waiting> = blocked.iter().copied().chain(others).collect();
        if !self.verbose {
            // Beside tasks, the threads are those of the executor.
            shown.truncate(if finding.tasks.is_empty() {
                MAX_SHOWN_WAITING_THREADS
            } else {
                0
            });
            let is_in_users_code = |waiting: &Waiting| waiting.stack.iter().any(is_statement);
            shown.retain(|waiting| blocked.contains(waiting) || is_in_users_code(waiting));
        }
        for waiting in &shown {
            let mut line = format!("{} {}", paint(BOLD, waiting.thread.label()), words::waits(waiting));
            if let Some(holder) = waiting.holder.filter(|_| !words::is_join(waiting)) {
                line += &format!(", which {} holds", thread_label(holder));
            }
            if !waiting.locks.is_empty() {
                line += &format!("; {}", self.describe_held_locks(&waiting.locks));
            }
            // Beside a race, the threads that wait are only its consequence.
            if blocked.contains(waiting) && finding.accesses.is_empty() || self.verbose {
                self.write_stack_with_heading(line, &waiting.stack)?;
            } else {
                let at = user_frame(&waiting.stack)
                    .map(|frame| format!(" ({})", frames::location_suffix(frame).trim_start()));
                writeln!(self.out, "  {line}{}", at.unwrap_or_default())?;
            }
        }
        let more = (finding.threads.len() - shown.len()) as u64 + u64::from(finding.threads_left_out);
        if more > 0 {
            let hint = if self.verbose { "" } else { " (--verbose lists them)" };
            let line = format!("and {}{hint}", words::count(more, "more waiting thread"));
            writeln!(self.out, "  {}", paint(DIMMED, line))?;
        }
        Ok(())
    }

    fn write_sync_misuse(&mut self) -> Result {
        let Some(misuse) = &self.finding.misuse else {
            return Ok(());
        };
        self.write_stack_if_informative(format!("{} makes the call", misuse.thread.label()), &misuse.stack)?;
        if let Some(other) = &misuse.other {
            self.write_stack_if_informative(format!("{} {}", other.label(), words::part(misuse.kind)), &misuse.taken)?;
        }
        match misuse.ordinary {
            0 => writeln!(
                self.out,
                "  it needs this schedule: the default schedule does not show it"
            ),
            _ => writeln!(
                self.out,
                "  it needs no special schedule: the default schedule shows it too"
            ),
        }
    }

    fn write_heap_block_history(&mut self) -> Result {
        let finding = self.finding;
        let object = finding.object.as_ref().filter(|object| !object.allocated.is_empty());
        let block = finding.freed.as_ref();
        if finding.accesses.is_empty() || self.verbose {
            for (what, place) in block.into_iter().flat_map(freed_block::steps).take(2) {
                self.write_stack_if_informative(format!("{} {what}", place.thread.label()), &place.stack)?;
            }
        }
        let of_block = block.and_then(|block| block.allocated.as_ref());
        let of_block = of_block.map(|place| (Some(place.thread.number), &place.stack));
        if let Some((thread, stack)) = object.map(|object| (object.thread, &object.allocated)).or(of_block) {
            let by = thread.map(|thread| format!(" by {}", thread_label(thread)));
            self.write_heading_with_location(format!("the block was allocated{}", by.unwrap_or_default()), stack)?;
        }
        Ok(())
    }

    /// Writes where the threads that take part in the finding were created. Threads of the same origin share a line.
    fn write_thread_creations(&mut self) -> Result {
        let finding = self.finding;
        let mut threads: Vec<&Thread> = finding.accesses.iter().map(|access| &access.thread).collect();
        threads.extend(finding.misuse.iter().flat_map(|m| m.other.iter().chain([&m.thread])));
        threads.extend(finding.freed.iter().flat_map(freed_block::threads));
        threads.extend(finding.story.iter().flat_map(|story| &story.threads));
        threads.extend(finding.ended_at.iter().map(|end| &end.thread));
        if self.verbose {
            threads.extend(finding.threads.iter().map(|waiting| &waiting.thread));
        } else {
            // The stack of a waiting thread says what it runs.
            threads.retain(|thread| finding.threads.iter().all(|w| w.thread.number != thread.number));
        }
        threads.retain(|thread| thread.number > 0);
        threads.sort_by_key(|thread| thread.number);
        threads.dedup_by_key(|thread| thread.number);
        let is_alike = |a: &&Thread, b: &&Thread| (&a.start, a.parent, &a.created) == (&b.start, b.parent, &b.created);
        for alike in threads.chunk_by(is_alike) {
            let names: Vec<String> = alike.iter().map(|thread| thread.id_and_name()).collect();
            let (noun, runs, was) = match alike {
                [_] => ("thread", "runs", "was"),
                _ => ("threads", "run", "were"),
            };
            let start = alike[0].start.as_ref();
            let start = start.map(|start| format!(" ({runs} {})", names::function(start)));
            let parent = alike[0].parent.map(|parent| format!(" by {}", thread_label(parent)));
            let (start, parent) = (start.unwrap_or_default(), parent.unwrap_or_default());
            let heading = format!("{noun} {}{start} {was} created{parent}", names.join(", "));
            self.write_heading_with_location(heading, &alike[0].created)?;
        }
        Ok(())
    }

    fn write_access_order_outcomes(&mut self) -> Result {
        let finding = self.finding;
        for order in &finding.orders {
            let first = finding.accesses.iter().find(|access| access.role == order.first);
            let first = first.map_or(order.first.clone(), |access| {
                format!("{}'s {}", access.thread.short_label(), words::access(access.kind))
            });
            let when = match order.torn {
                true => "comes between the other's read and its write",
                false => "goes first",
            };
            writeln!(self.out, "  if {first} {when}: {}", self.describe_order_outcome(order))?;
        }
        if finding.verdict == Verdict::Real && finding.orders.len() > 1 && finding.orders.iter().all(|o| o.fails) {
            let line = "the program fails in both orders, so the failure is not attributed to this race";
            writeln!(self.out, "  {line}")?;
        }
        if let Some(hand_off) = finding
            .hand_off
            .as_ref()
            .filter(|_| finding.verdict == Verdict::Suspected)
        {
            let tested = match hand_off.tested {
                true => "tested: the accesses stayed ordered",
                false => "not tested",
            };
            self.write_stack_with_heading(
                format!("ordered by a hand-off ({tested}); one thread unlocks"),
                &hand_off.release,
            )?;
            self.write_stack_with_heading("and the other then locks".into(), &hand_off.acquire)?;
        }
        Ok(())
    }

    fn describe_order_outcome(&self, order: &Order) -> String {
        let outcome = order.outcome.as_str();
        let harm = self.finding.harm.as_ref();
        let outcome = match harm.filter(|harm| !harm.detail.is_empty() && outcome.ends_with(&harm.detail)) {
            Some(harm) => format!("{}, as above", words::harm(harm.kind)),
            None => outcome.into(),
        };
        match (&order.before, &order.after) {
            (Some(before), Some(after)) => format!("{outcome} (the memory held {before} before, {after} after both)"),
            (Some(before), None) if self.verbose => format!("{outcome} (the memory held {before} before)"),
            _ => outcome,
        }
    }
}

fn thread_label(thread: u32) -> String {
    match thread {
        0 => "the main thread".into(),
        _ => format!("thread T{thread}"),
    }
}
