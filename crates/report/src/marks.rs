//! The statements of a finding that are marked in the source. The one that most likely has to change comes first.

use crate::call::{Call, is_statement};
use crate::finding::{Access, Event, Finding, Frame, Waiting};
use crate::frame::{is_same_line_and_column, user_frame};
use crate::location::synchronising_frame;
use crate::source::Sources;
use crate::task::{self, Task};
use crate::text::who;
use crate::weak::Operation;
use crate::{dependency, freed_block, words};
use deadheat_model::{AccessKind, FindingKind, HarmKind};

/// A source statement to highlight, with a label that says what happens there.
pub(crate) struct SourceMark {
    pub frame: Frame,
    pub label: String,
    /// The thread that executes the statement, if it is known.
    pub thread: Option<u32>,
    /// Whether the source lines around the statement are shown too.
    pub with_context: bool,
}

#[derive(Default)]
struct SourceMarkList(Vec<SourceMark>);

/// Stores in a new finding the hashes of the source files that its highlighted statements and its trace are in, so that later edits can be
/// noticed.
pub fn record_source_hashes(finding: &mut Finding, sources: &mut Sources) {
    let marks = of(finding);
    let events = finding.story.iter().flat_map(|trace| &trace.events);
    for frame in marks
        .iter()
        .map(|mark| &mark.frame)
        .chain(events.flat_map(|event| &event.at))
    {
        if let Some(hash) = sources.hash(&frame.directory, &frame.file) {
            finding
                .source_hashes
                .entry(frame.file.clone())
                .or_insert_with(|| hash.into());
        }
    }
}

/// The statements to highlight for a finding. The one that most likely has to change comes first.
pub(crate) fn of(finding: &Finding) -> Vec<SourceMark> {
    let mut marks = SourceMarkList::default();
    // Without a change of orderings, the accesses of a race say more than its stale reads.
    if finding
        .weak_memory
        .as_ref()
        .is_some_and(|weak| weak.strengthening.is_empty())
    {
        marks.mark_racing_accesses(finding);
    }
    marks.mark_weak_memory_operations(finding);
    if finding.accesses.is_empty() {
        marks.mark_atomicity_violation(finding);
        marks.mark_sync_misuse(finding);
        // Threads that are stuck after a use of a freed block are its consequence.
        marks.mark_use_after_free(finding);
        marks.mark_waits_and_held_locks(finding);
        marks.mark_missed_signal(finding);
        marks.mark_decisive_steps(finding);
    } else {
        marks.mark_racing_accesses(finding);
    }
    if let Some(end) = &finding.ended_at {
        let at = user_frame(&end.stack).filter(|frame| is_statement(frame) || marks.0.is_empty());
        marks.add_secondary(
            at,
            end.thread.number,
            format!("{} fails here", end.thread.short_label()),
        );
    }
    if finding.ended_at.is_none() || marks.0.iter().all(|mark| !is_statement(&mark.frame)) {
        marks.add_secondary(
            first_panic_location(finding).as_ref(),
            None,
            "a thread panics here".into(),
        );
        marks.add_secondary(failed_check_location(finding).as_ref(), None, "this check fails".into());
        marks.add_secondary(
            python_exception_location(finding).as_ref(),
            None,
            "the exception is raised here".into(),
        );
    }
    if marks.0.iter().any(|mark| is_statement(&mark.frame)) {
        // A race keeps both accesses, wherever they are.
        marks
            .0
            .retain(|mark| is_statement(&mark.frame) || !finding.accesses.is_empty());
    }
    let mut first = SourceMarkList::default();
    first.mark_accesses_in_dependency_crates(&finding.accesses);
    first.mark_steps_in_dependency(finding);
    let is_users_fault = finding.accesses.is_empty() && !is_caused_in_dependency(finding);
    if let Some(window) = finding.preemption_in_dependency() {
        marks
            .0
            .retain(|mark| !is_same_line_and_column(&mark.frame, &window.call));
    }
    marks
        .0
        .retain(|mark| !first.has_mark_at(&mark.frame) || is_statement(&mark.frame));
    let place = usize::from(is_users_fault).min(marks.0.len());
    marks.0.splice(place..place, first.0);
    marks.mark_accesses_in_libraries(&finding.accesses);
    if marks.0.is_empty() {
        marks.add_primary(finding.location().as_ref(), None, "the trace starts here".into());
    }
    marks.0
}

impl SourceMarkList {
    fn add_primary(&mut self, frame: Option<&Frame>, thread: impl Into<Option<u32>>, label: String) {
        self.push_unless_duplicate(frame, thread.into(), label, true);
    }

    /// Adds a mark for a statement that is less likely to be at fault. Its surrounding lines are shown only if it is the first mark.
    fn add_secondary(&mut self, frame: Option<&Frame>, thread: impl Into<Option<u32>>, label: String) {
        self.push_unless_duplicate(frame, thread.into(), label, self.0.is_empty());
    }

    fn push_unless_duplicate(&mut self, frame: Option<&Frame>, thread: Option<u32>, label: String, with_context: bool) {
        let Some(frame) = frame.filter(|frame| frame.line > 0) else {
            return;
        };
        if !self
            .0
            .iter()
            .any(|m| m.label == label && is_same_line_and_column(&m.frame, frame))
        {
            self.0.push(SourceMark {
                frame: frame.clone(),
                label,
                thread,
                with_context,
            });
        }
    }

    fn has_mark_at(&self, frame: &Frame) -> bool {
        self.0.iter().any(|mark| is_same_line_and_column(&mark.frame, frame))
    }

    fn mark_racing_accesses(&mut self, finding: &Finding) {
        let mut accesses: Vec<&Access> = finding.accesses.iter().collect();
        accesses.sort_by_key(|access| access.locks.iter().any(|lock| !lock.shared) || access.atomic);
        for access in &accesses {
            let label = format!("{} {}", access.thread.short_label(), words::act_in(finding, access));
            self.add_primary(access.user_frames().first(), access.thread.number, label);
        }
        for access in accesses
            .iter()
            .filter(|access| access.kind != AccessKind::Read && access.locks.iter().any(|lock| lock.shared))
        {
            if let Some(caller) =
                dependency::calling_dependency_frame(&access.stack).filter(|caller| !self.has_mark_at(caller))
            {
                let label = format!(
                    "{} calls that code under the read lock",
                    dependency::function_with_crate(caller)
                );
                self.add_secondary(Some(caller), access.thread.number, label);
            }
        }
    }

    fn mark_access_in_dependency(&mut self, frame: Option<&Frame>, access: &Access) {
        if let Some(frame) = frame {
            let (thread, function) = (access.thread.short_label(), dependency::function_with_crate(frame));
            self.add_secondary(
                Some(frame),
                access.thread.number,
                format!("{thread} {}, in {function}", words::act(access)),
            );
        }
    }

    fn mark_accesses_in_dependency_crates(&mut self, accesses: &[Access]) {
        accesses.iter().for_each(|access| {
            self.mark_access_in_dependency(dependency::statement_in_dependency_crate(&access.stack), access)
        });
    }

    /// Marks the racing statements inside a library. They follow the user's lines, since a C or C++ library need not be thread-safe.
    fn mark_accesses_in_libraries(&mut self, accesses: &[Access]) {
        for access in accesses.iter().filter(|access| access.stack.iter().any(is_statement)) {
            self.mark_access_in_dependency(dependency::dependency_statement(&access.stack), access);
        }
    }

    /// Marks the failure inside a dependency, and the statement there of each of the two threads whose order decides the outcome.
    fn mark_steps_in_dependency(&mut self, finding: &Finding) {
        if let Some((frame, thread)) = failure_in_dependency(finding) {
            self.add_primary(Some(&frame), thread, "the library fails here".into());
        }
        let windows = [
            finding.preemption_in_dependency(),
            finding.other_thread_dependency_preemption(),
        ];
        let mut sides = Vec::from_iter(windows.iter().zip(finding.decisive_steps_in_dependency()));
        sides.sort_by_key(|(window, _)| window.is_none());
        for side in sides {
            match side {
                (Some(window), _) => {
                    let label = format!(
                        "{} is preempted before this, in {}",
                        who(window.thread),
                        window.function_label()
                    );
                    self.add_primary(Some(window.after), window.thread, label);
                }
                (None, Some((frame, event))) => {
                    let label = format!(
                        "{} makes step {} here, in {}",
                        who(event.thread),
                        event.number,
                        dependency::function_with_crate(frame)
                    );
                    self.add_primary(Some(frame), event.thread, label);
                }
                (None, None) => {}
            }
        }
        if let [Some(window), _] = &windows {
            let thread = who(window.thread);
            self.push_unless_duplicate(
                Some(window.before),
                Some(window.thread),
                format!("{thread} has run up to here"),
                false,
            );
            self.add_primary(
                Some(&window.call),
                window.thread,
                format!("{thread} is inside this call"),
            );
        }
    }

    fn mark_weak_memory_operations(&mut self, finding: &Finding) {
        let Some(weak) = &finding.weak_memory else { return };
        let at = |operation: &Operation| operation.source_frame().cloned();
        for change in &weak.strengthening {
            let (from, to) = (change.operation.ordering, change.to);
            let [from, to] = [from, to].map(|ordering| crate::schema::name(&ordering));
            self.add_secondary(
                at(&change.operation).as_ref(),
                change.operation.thread,
                format!("is {from}, needs {to}"),
            );
        }
        for read in &weak.stale_reads {
            let what = match read.load.action {
                crate::weak::Action::Load => "reads an old value",
                crate::weak::Action::Store => "stores a value that an earlier store replaces",
                crate::weak::Action::Wait => "wakes up spuriously",
                crate::weak::Action::Signal => "wakes a later waiter",
                _ if read.is_spurious_failure() => "fails spuriously",
                _ => "updates an old value, and an earlier store replaces the result",
            };
            self.add_secondary(
                at(&read.load).as_ref().filter(|frame| !frame.of_system()),
                read.load.thread,
                format!("{} {what}", who(read.load.thread)),
            );
        }
    }

    fn mark_atomicity_violation(&mut self, finding: &Finding) {
        let is_explained = finding.kind == FindingKind::Deadlock || finding.missed_signal().is_some();
        if is_explained && finding.events_around_preemption().is_some() {
            return;
        }
        if let Some([opens, observes, late]) = finding.events_around_preemption() {
            let (thread, other) = (who(opens.thread), who(observes.thread));
            self.add_primary(
                observes.at.as_ref(),
                observes.thread,
                format!("second: {other} gets here"),
            );
            self.add_primary(
                opens.at.as_ref(),
                opens.thread,
                format!("first: {thread} passes this point"),
            );
            self.add_secondary(
                late.at.as_ref(),
                late.thread,
                format!("third: {thread} arrives here too late"),
            );
            return;
        }
        let (Some((before, after)), Some([between, resumed])) =
            (finding.atomicity_violation_frames(), finding.events_whose_order_fails())
        else {
            return;
        };
        // The use and the free say more than a gap inside one statement.
        if finding.freed.is_some() && is_same_line_and_column(before, after) {
            return;
        }
        let (thread, other) = (who(resumed.thread), who(between.thread));
        self.add_primary(Some(after), resumed.thread, format!("third: {thread} continues here"));
        self.add_primary(Some(before), resumed.thread, format!("first: {thread} runs up to here"));
        let at = between.at.as_ref().filter(|frame| is_statement(frame));
        self.add_primary(
            at,
            between.thread,
            format!("second: {other} runs in between, from here"),
        );
    }

    fn mark_sync_misuse(&mut self, finding: &Finding) {
        let Some(misuse) = &finding.misuse else { return };
        let label = format!("{} {}", misuse.thread.short_label(), misuse.what);
        self.add_primary(synchronising_frame(&misuse.stack), misuse.thread.number, label);
        if let Some(other) = &misuse.other {
            let label = format!("{} {} here", other.short_label(), words::part(misuse.kind));
            self.add_primary(synchronising_frame(&misuse.taken), other.number, label);
        }
    }

    fn mark_waits_and_held_locks(&mut self, finding: &Finding) {
        let for_locks = finding.tasks.iter().any(Task::awaits_lock);
        for task in finding.tasks.iter().filter(|task| task.awaits_lock() == for_locks) {
            self.add_primary(
                task.await_point(),
                None,
                format!("{} is suspended here", task::task_label(task.number)),
            );
        }
        for holder in finding.tasks.iter().filter_map(|task| task.holder.as_ref()) {
            self.add_primary(Some(&holder.at), None, format!("{} took its lock here", holder.label()));
        }
        let blocked = finding.involved_threads();
        for waiting in &blocked {
            let label = format!("{} {}", waiting.thread.short_label(), words::waits(waiting));
            if finding.tasks.is_empty() {
                self.add_primary(waiting_statement_frame(waiting).as_ref(), waiting.thread.number, label);
            }
        }
        for waiting in blocked {
            for event in finding.held_lock_acquisitions(waiting) {
                let at = event.at.as_ref().filter(|frame| is_statement(frame));
                self.add_primary(
                    at,
                    event.thread,
                    format!("{} {}", waiting.thread.short_label(), event.does),
                );
            }
        }
    }

    /// Marks the signal that a waiting thread missed. If the signal woke another waiter, it is at fault, and its mark comes first.
    fn mark_missed_signal(&mut self, finding: &Finding) {
        let Some((wait, signal)) = finding.missed_signal() else {
            return;
        };
        let (thread, before) = (who(signal.thread), self.0.len());
        if signal.number < wait.number {
            self.add_primary(
                signal.at.as_ref(),
                signal.thread,
                format!("{thread} signals before the wait begins"),
            );
            // A semaphore keeps a signal, so the waiter has taken this one and then missed a later step of the same thread.
            let is_semaphore = finding
                .threads
                .iter()
                .any(|waiting| waiting.wants.kind() == "semaphore");
            let swap = finding.story.as_ref().and_then(|story| story.swap.as_ref());
            let late = swap.and_then(|swap| finding.trace_events().iter().find(|event| event.number == swap.second));
            if let Some(late) = late.filter(|late| is_semaphore && late.thread == signal.thread && late.at != signal.at)
            {
                self.add_primary(late.at.as_ref(), late.thread, format!("{thread} comes here too late"));
            }
        } else {
            self.add_primary(
                signal.at.as_ref(),
                signal.thread,
                format!("{thread} wakes another waiter"),
            );
            let added = self.0.len() - before;
            self.0.rotate_right(added);
        }
    }

    fn mark_use_after_free(&mut self, finding: &Finding) {
        for (what, place) in finding.freed.iter().flat_map(freed_block::steps).take(2) {
            self.add_primary(
                user_frame(&place.stack),
                place.thread.number,
                format!("{} {what}", place.thread.short_label()),
            );
        }
    }

    /// Marks the two steps whose order decides the outcome, unless the other marks explain the finding.
    fn mark_decisive_steps(&mut self, finding: &Finding) {
        let is_explained = finding.kind == FindingKind::Deadlock
            || finding.missed_signal().is_some()
            || finding.freed.is_some()
            || finding.weak_memory.is_some()
            || finding.atomicity_violation_frames().is_some();
        if is_explained && !self.0.is_empty() {
            return;
        }
        let events = finding.misordered_events().or(finding.events_whose_order_fails());
        for event in events.iter().flatten().rev() {
            let Event { number, does, .. } = event;
            let at = event
                .at
                .as_ref()
                .filter(|frame| is_statement(frame) && !self.has_mark_at(frame));
            self.add_primary(at, event.thread, format!("step {number}: {} {does}", who(event.thread)));
        }
        // A step may be in an accessor, and then only its caller says what the thread is doing.
        for event in events.iter().flatten().rev() {
            let caller = event.stack.iter().filter(|frame| is_statement(frame)).nth(1);
            if let Some((caller, at)) = caller
                .zip(event.at.as_ref())
                .filter(|(caller, at)| caller.file != at.file)
            {
                let (thread, function) = (who(event.thread), crate::names::function(&at.function));
                self.add_secondary(
                    Some(caller),
                    event.thread,
                    format!("{thread} calls {function} here, for step {}", event.number),
                );
            }
        }
    }
}

/// The statement of a dependency that panics or crashes, and its thread if that is known.
fn failure_in_dependency(finding: &Finding) -> Option<(Frame, Option<u32>)> {
    let ended = finding.ended_at.as_ref();
    let ended = ended.and_then(|end| {
        Some((
            dependency::dependency_statement(&end.stack)?.clone(),
            Some(end.thread.number),
        ))
    });
    let panic = first_panic_location(finding).filter(|frame| frame.is_user_or_dependency() && !frame.of_user());
    let failure = panic.map(|frame| (frame, None)).or(ended);
    failure.filter(|_| finding.accesses.is_empty() && finding.freed.is_none())
}

/// Whether a dependency fails itself, has a thread preempted inside one of its calls, or loses the wake-up of a thread of its own.
fn is_caused_in_dependency(finding: &Finding) -> bool {
    let is_librarys =
        |stack: &&[Frame]| !stack.iter().any(is_statement) && dependency::dependency_statement(stack).is_some();
    let is_lost = finding.kind == FindingKind::LostWakeup && finding.tasks.is_empty();
    failure_in_dependency(finding).is_some()
        || finding
            .preemption_in_dependency()
            .or(finding.other_thread_dependency_preemption())
            .is_some()
        || is_lost && finding.swapped_stacks().iter().any(is_librarys)
}

/// The source location of the first panic. Only its message gives that, since a panic unwinds before the program ends.
pub(crate) fn first_panic_location(finding: &Finding) -> Option<Frame> {
    let harm = finding.harm.as_ref().filter(|harm| harm.kind == HarmKind::Panic)?;
    let earlier = finding.output.iter().find_map(|line| line.split_once(" panicked at "));
    let mut parts = earlier.map_or(harm.detail.as_str(), |(_, place)| place).split(':');
    let (file, line, column) = (parts.next()?, parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    Some(frame_for_printed_location(finding, file, line, column))
}

/// Where GoogleTest, Catch2 or doctest says that a check has failed.
fn failed_check_location(finding: &Finding) -> Option<Frame> {
    let (file, rest) = finding.output.first()?.split_once(':')?;
    let (line, _) = rest.split_once(": ").filter(|(_, what)| {
        ["Failure", "FAILED", "ERROR"]
            .iter()
            .any(|start| what.starts_with(start))
    })?;
    Some(frame_for_printed_location(finding, file, line.parse().ok()?, 0))
}

/// The user's innermost line in a Python traceback.
fn python_exception_location(finding: &Finding) -> Option<Frame> {
    let frames = finding.output.iter().filter_map(|line| {
        let (file, rest) = line.trim_start().strip_prefix("File \"")?.split_once("\", line ")?;
        Some(frame_for_printed_location(
            finding,
            file,
            rest.split(',').next()?.parse().ok()?,
            0,
        ))
    });
    frames.rev().find(Frame::of_user)
}

/// Builds a frame for a source location that the program has printed.
fn frame_for_printed_location(finding: &Finding, file: &str, line: u32, column: u32) -> Frame {
    let threads = finding.story.iter().flat_map(|story| &story.threads);
    let known = threads
        .flat_map(|thread| &thread.created)
        .find(|frame| frame.file == file);
    Frame {
        file: file.into(),
        directory: known.map(|frame| frame.directory.clone()).unwrap_or_default(),
        line,
        column,
        ..Frame::default()
    }
}

/// The statement that waits. Only a wait for a lock is placed in the caller of the user's own wrapper, since the wrapper of
/// any other wait tests the condition.
fn waiting_statement_frame(waiting: &Waiting) -> Option<Frame> {
    Call::of(&waiting.stack, waiting.holder.is_some()).map(|call| call.at)
}
