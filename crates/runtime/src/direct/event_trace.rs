//! The events of a run in order, for the story of a finding: only in runs that the plan asks it of.

use crate::base::held::{Held, Shared};
use crate::base::settings;
use crate::direct::{atomic_region, meeting, step_details};
use crate::memory;
use crate::os::family;
use crate::sched::stuck;
use crate::site::Site;
use crate::thread::Thread;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::{Operation, WaitReason};
use deadheat_wire::plan::{Mode, StopAt};
use deadheat_wire::record::{Memory, Notice, Record, Step, StepKind};

/// Most events kept.
const MOST: u64 = deadheat_wire::details::MAX_STEPS;
/// Most events kept in a run that watches further sites. Such a log is compared and never shown, so it has no stacks.
const MOST_COMPARED: u64 = 200_000;
/// Events are written in chunks of this many.
const CHUNK: usize = 64;
/// Frames kept of each event's stack: enough to get out of a standard library that was not optimised.
const FRAMES: usize = 14;

struct Trace {
    on: Cell<bool>,
    steps: Held<Vec<Step>>,
    count: Cell<u64>,
}

static TRACE: Shared<Trace> = Shared(Trace {
    on: Cell::new(false),
    steps: Held::new(Vec::new()),
    count: Cell::new(0),
});

/// Events are kept from now on.
pub fn start() {
    TRACE.on.set(true);
    crate::sched::state::scheduler().watch_every_point();
    crate::sched::tasks::follow();
}

/// Whether the log is for comparing two runs. A run that is forked after the start-up gets its plan only then, so the
/// start-up is always logged in the usual way.
fn is_compared() -> bool {
    !settings::in_start_up() && matches!(settings::mode(), Some(Mode::Confirm(targets)) if targets.stop.is_some())
}

/// Whether events are kept.
pub fn on() -> bool {
    TRACE.on.get()
}

/// A thread comes to an operation.
#[inline]
pub fn comes(t: &Thread, step: u64, next: &Operation) {
    if TRACE.on.get() {
        note(t, step, next);
    }
}

#[cold]
fn note(t: &Thread, step: u64, next: &Operation) {
    step_details::end(t.id);
    let (kind, object, access) = match *next {
        Operation::Acquire(kind, object) => (StepKind::Takes, Some((kind, object)), None),
        Operation::Part(part) => (StepKind::Takes, Some((part.kind, part.object)), None),
        Operation::Release(kind, object) => (StepKind::Gives, Some((kind, object)), None),
        Operation::Access(access) | Operation::Atomic(access) => (StepKind::Accesses, None, Some(access)),
        Operation::Create => (StepKind::Creates, None, None),
        Operation::Join(thread) => {
            let object = deadheat_detect::Resource::end_of(thread);
            (StepKind::Takes, Some((object.kind, object.object)), None)
        }
        Operation::Start | Operation::Continue | Operation::Yield | Operation::External | Operation::End => return,
    };
    push(t, step, kind, object, access);
}

/// The running thread makes an access at a watched site, which is no scheduling point. Once the log is full, the site is
/// switched off.
pub fn watched_access(site: &Site, address: u64, len: u64) {
    let Some(t) = crate::sched::running::me().filter(|_| on() && is_compared()) else {
        return;
    };
    if TRACE.count.get() >= MOST_COMPARED {
        return site.switch_off();
    }
    let access = site.access(t.id, address, len);
    push(
        t,
        crate::sched::state::scheduler().step.get(),
        StepKind::Accesses,
        None,
        Some(access),
    );
}

/// A thread waits.
pub fn waits(t: &Thread, step: u64) {
    if !TRACE.on.get() {
        return;
    }
    step_details::end(t.id);
    let object = match t.wait.get().reason() {
        WaitReason::Object(kind, object) => Some((kind, object)),
        WaitReason::Join(thread) => {
            let end = deadheat_detect::Resource::end_of(thread);
            Some((end.kind, end.object))
        }
        WaitReason::Spin(_) => return,
        WaitReason::Sleep | WaitReason::External => None,
    };
    push(t, step, StepKind::Waits, object, None);
}

/// A thread runs again after another one.
#[inline]
pub fn resumes(t: &Thread, now: u64) {
    if TRACE.on.get() {
        step_details::switched();
        meeting::stop_if(|at| match at {
            StopAt::Resumption(process, thread, step) => (process, thread) == (family::name(), t.id) && step <= now,
            _ => false,
        });
    }
}

/// A thread ends.
pub fn ends(t: &Thread, step: u64) {
    if TRACE.on.get() {
        step_details::end(t.id);
        push(t, step, StepKind::Ends, None, None);
    }
}

fn push(
    t: &Thread,
    step: u64,
    kind: StepKind,
    object: Option<(deadheat_model::ObjectKind, deadheat_model::ObjectId)>,
    access: Option<deadheat_model::Access>,
) {
    // A Python program's steps are counted from its first thread on.
    if crate::base::python::is_on() && settings::in_start_up() {
        return;
    }
    meeting::stop_if(|at| at == StopAt::Step(family::name(), t.id, step));
    let trace = &*TRACE;
    trace.count.update(|old| old + 1);
    if let Some(region) = settings::plan().and_then(|plan| plan.extension.third.atomic_region)
        && kind != StepKind::Waits
    {
        atomic_region::comes(t, region, &stack(t));
    }
    if trace.count.get() > if is_compared() { MOST_COMPARED } else { MOST } {
        return;
    }
    let mut event = Step {
        step,
        thread: t.id,
        kind,
        object,
        access,
        memory: Memory::Static,
        stack: Default::default(),
    };
    if !is_compared() {
        event.stack = stack(t);
        step_details::begin(t, trace.count.get() as u32 - 1, access, &event.stack);
        event.stack.truncate(FRAMES);
        memory::tell(object.map(|(_, object)| object));
        event.memory = access
            .and_then(|access| memory::allocated(access.bytes.start))
            .unwrap_or(Memory::Static);
    }
    trace.steps.borrow_mut().push(event);
    if trace.steps.borrow().len() == CHUNK {
        flush();
    }
}

fn stack(t: &Thread) -> Vec<u64> {
    let mut stack = stuck::stack(t);
    // The frames of a thread that ends are dead, and may hold the runtime's pointers.
    stack.retain(|address| !crate::base::region::contains(*address));
    stack
}

fn flush() {
    let steps = core::mem::take(&mut *TRACE.steps.borrow_mut());
    if !steps.is_empty() {
        crate::base::report::write(&Record::Steps(steps));
    }
    step_details::flush();
}

/// A child process has events of its own.
pub fn forked() {
    let trace = &*TRACE;
    trace.steps.borrow_mut().clear();
    trace.count.set(0);
    step_details::forked();
}

/// The run ends.
pub fn finish() {
    let count = TRACE.count.get().saturating_sub(MOST);
    step_details::end(crate::sched::running::current());
    flush();
    if count > 0 && !is_compared() {
        crate::base::report::write(&Record::Notice(Notice::Cut {
            what: "events of a story".into(),
            count,
        }));
    }
}
