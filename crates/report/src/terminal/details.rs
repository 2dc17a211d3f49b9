//! What follows the source of a finding: its threads, its memory, and what each order leads to.

use super::frames;
use super::style::{BOLD, DIM, GUTTER, paint};
use crate::call::is_statement;
use crate::finding::{Finding, Frame, Lock, Order, Thread, Waiting};
use crate::frame::user_frame;
use crate::{freed_block, names, words};
use deadheat_model::Verdict;
use std::fmt::{Result, Write};

/// The most waiting threads, and the most locks of one thread, that are shown without `--verbose`.
const MAX_THREADS: usize = 6;
const MAX_LOCKS: usize = 8;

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
            writeln!(self.out, "  {} {line}", paint(GUTTER, "output |"))?;
        }
        self.accesses()?;
        self.waits()?;
        self.misuse()?;
        self.memory()?;
        if let Some(end) = finding.ended_at.as_ref().filter(|end| self.has_callers(&end.stack)) {
            writeln!(self.out, "  {} ends the program", end.thread.label())?;
            let own = finding
                .events()
                .iter()
                .filter(|event| event.thread == end.thread.number);
            frames::write_end(
                self.out,
                &end.stack,
                own.filter_map(|event| event.at.as_ref()),
                self.verbose,
            )?;
        }
        self.creations()?;
        self.orders()?;
        for line in finding.weak_memory.iter().flat_map(|weak| weak.why()) {
            writeln!(self.out, "  {line}")?;
        }
        Ok(())
    }

    fn stack(&mut self, heading: String, stack: &[Frame]) -> Result {
        writeln!(self.out, "  {heading}")?;
        frames::write(self.out, stack, false, self.verbose)
    }

    /// The stack of a statement that is marked in the source, unless the mark says all that the stack would.
    fn callers(&mut self, heading: String, stack: &[Frame]) -> Result {
        match self.has_callers(stack) {
            true => self.stack(heading, stack),
            false => Ok(()),
        }
    }

    fn has_callers(&self, stack: &[Frame]) -> bool {
        let statements = stack.iter().filter(|frame| is_statement(frame)).count();
        !stack.is_empty() && (statements != 1 || self.verbose)
    }

    /// One line that ends with the user's statement, or with `--verbose` the whole stack.
    fn place(&mut self, heading: String, stack: &[Frame]) -> Result {
        if self.verbose {
            return self.stack(heading, stack);
        }
        let in_library = || user_frame(stack).filter(|frame| !frame.of_user());
        let at = stack.iter().find(|frame| is_statement(frame)).or_else(in_library);
        let at = at.map(frames::at).unwrap_or_default();
        writeln!(self.out, "  {heading}{at}")
    }

    fn locks(&self, locks: &[Lock]) -> String {
        if locks.is_empty() {
            return "holding no lock".into();
        }
        let limit = if self.verbose { usize::MAX } else { MAX_LOCKS };
        let shown: Vec<String> = locks.iter().take(limit).map(words::lock).collect();
        match locks.len() - shown.len() {
            0 => format!("holding {}", shown.join(", ")),
            more => format!("holding {} and {more} more", shown.join(", ")),
        }
    }

    fn accesses(&mut self) -> Result {
        for access in &self.finding.accesses {
            let (thread, locks) = (paint(BOLD, access.thread.label()), self.locks(&access.locks));
            let function = access.user_frames().into_iter().next().map(|frame| frame.function);
            let function = names::function(function.as_ref().unwrap_or(&access.function));
            let act = words::act_in(self.finding, access);
            writeln!(self.out, "  {thread} {act}, {locks}, in {function}")?;
            frames::write(self.out, &access.stack, true, self.verbose)?;
        }
        Ok(())
    }

    fn waits(&mut self) -> Result {
        let finding = self.finding;
        for task in &finding.tasks {
            self.stack(paint(BOLD, words::suspended(task)).to_string(), &task.stack)?;
            if task.spawned.iter().any(is_statement) {
                self.place("  it was spawned".into(), &task.spawned)?;
            }
        }
        for task in finding.running_tasks() {
            if task.spawned.iter().any(is_statement) {
                self.place(format!("task {} was spawned", task.number), &task.spawned)?;
            }
        }
        let blocked = finding.involved_threads();
        let others = finding.threads.iter().filter(|waiting| !blocked.contains(waiting));
        let mut shown: Vec<&Waiting> = blocked.iter().copied().chain(others).collect();
        if !self.verbose {
            // Beside tasks, the threads are those of the executor.
            shown.truncate(if finding.tasks.is_empty() { MAX_THREADS } else { 0 });
            let is_in_users_code = |waiting: &Waiting| waiting.stack.iter().any(is_statement);
            shown.retain(|waiting| blocked.contains(waiting) || is_in_users_code(waiting));
        }
        for waiting in &shown {
            let mut line = format!("{} {}", paint(BOLD, waiting.thread.label()), words::waits(waiting));
            if let Some(holder) = waiting.holder.filter(|_| !words::is_join(waiting)) {
                line += &format!(", which {} holds", label(holder));
            }
            if !waiting.locks.is_empty() {
                line += &format!("; {}", self.locks(&waiting.locks));
            }
            // Beside a race, the threads that wait are only its consequence.
            if blocked.contains(waiting) && finding.accesses.is_empty() || self.verbose {
                self.stack(line, &waiting.stack)?;
            } else {
                let at = user_frame(&waiting.stack).map(|frame| format!(" ({})", frames::at(frame).trim_start()));
                writeln!(self.out, "  {line}{}", at.unwrap_or_default())?;
            }
        }
        let more = (finding.threads.len() - shown.len()) as u64 + u64::from(finding.threads_left_out);
        if more > 0 {
            let hint = if self.verbose { "" } else { " (--verbose lists them)" };
            let line = format!("and {}{hint}", words::count(more, "more waiting thread"));
            writeln!(self.out, "  {}", paint(DIM, line))?;
        }
        Ok(())
    }

    fn misuse(&mut self) -> Result {
        let Some(misuse) = &self.finding.misuse else {
            return Ok(());
        };
        self.callers(format!("{} makes the call", misuse.thread.label()), &misuse.stack)?;
        if let Some(other) = &misuse.other {
            self.callers(format!("{} {}", other.label(), words::part(misuse.kind)), &misuse.taken)?;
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

    fn memory(&mut self) -> Result {
        let finding = self.finding;
        let object = finding.object.as_ref().filter(|object| !object.allocated.is_empty());
        let block = finding.freed.as_ref();
        if finding.accesses.is_empty() || self.verbose {
            for (what, place) in block.into_iter().flat_map(freed_block::steps).take(2) {
                self.callers(format!("{} {what}", place.thread.label()), &place.stack)?;
            }
        }
        let of_block = block.and_then(|block| block.allocated.as_ref());
        let of_block = of_block.map(|place| (Some(place.thread.number), &place.stack));
        if let Some((thread, stack)) = object.map(|object| (object.thread, &object.allocated)).or(of_block) {
            let by = thread.map(|thread| format!(" by {}", label(thread)));
            self.place(format!("the block was allocated{}", by.unwrap_or_default()), stack)?;
        }
        Ok(())
    }

    /// Where the threads that take part were created. Threads of the same origin share a line.
    fn creations(&mut self) -> Result {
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
            let parent = alike[0].parent.map(|parent| format!(" by {}", label(parent)));
            let (start, parent) = (start.unwrap_or_default(), parent.unwrap_or_default());
            let heading = format!("{noun} {}{start} {was} created{parent}", names.join(", "));
            self.place(heading, &alike[0].created)?;
        }
        Ok(())
    }

    fn orders(&mut self) -> Result {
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
            writeln!(self.out, "  if {first} {when}: {}", self.outcome(order))?;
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
            self.stack(
                format!("ordered by a hand-off ({tested}); one thread unlocks"),
                &hand_off.release,
            )?;
            self.stack("and the other then locks".into(), &hand_off.acquire)?;
        }
        Ok(())
    }

    fn outcome(&self, order: &Order) -> String {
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

fn label(thread: u32) -> String {
    match thread {
        0 => "the main thread".into(),
        _ => format!("thread T{thread}"),
    }
}
