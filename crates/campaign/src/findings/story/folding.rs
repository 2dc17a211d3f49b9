//! Shortens a trace: folds the steps inside one library or lock call into one event, and drops the steps without any user code.
//!
//! A call stays split into several pieces where other threads matter in between: at a preemption, a wait or a step that is decisive for the
//! bug.

use super::{Part, Plot, Told};
use crate::findings::describe::Described;
use deadheat_model::{ObjectKind, ThreadId};
use deadheat_report::call::Call;
use deadheat_wire::record::{Step, StepKind};
use std::collections::{HashMap, HashSet};
use std::rc::Rc;

/// The call in the user's code that a trace event belongs to, and the part of that call which the event covers.
#[derive(Clone, Debug)]
pub(super) struct Piece {
    pub call: Rc<Call>,
    /// Whether the event is described by the name of the called function instead of by its low-level step.
    pub is_inside: bool,
    /// Index of the call's first step that names its object, if there is one so far.
    pub first_step_with_object: Option<usize>,
    /// The index of a step that wakes other threads, within the part of the call that this event covers.
    pub waking_step: Option<usize>,
    /// Whether this event covers the start of the call.
    pub begins: bool,
    /// Whether this event covers the return from the call.
    pub returns: bool,
}

/// Merges the trace events inside one library or lock call into one event. The steps with the indices in `decisive` always keep an event.
/// With `wrappers`, the user's own lock functions are folded too, unless a thread is preempted inside one, which may then be at fault.
pub(super) fn fold(plot: &mut Plot, steps: &[Step], decisive: &[usize], wrappers: bool, described: &mut Described<'_>) {
    let decisive: HashSet<usize> = decisive.iter().filter_map(|step| plot.number(*step)).collect();
    let mut pieces = enclosing_user_calls(&plot.events, steps, &decisive, wrappers, described);
    let is_split = |(told, piece): (&Told, &Option<Piece>)| {
        told.part == Part::Interrupted && piece.as_ref().is_some_and(|p| p.call.is_wrapper && !p.begins)
    };
    if plot.events.iter().zip(&pieces).any(is_split) {
        pieces = self::enclosing_user_calls(&plot.events, steps, &decisive, false, described);
    }
    let thread = |told: &Told| steps[told.step].thread;
    let of_user = plot.events.iter().zip(&pieces).filter(|(_, piece)| piece.is_some());
    let of_user: HashSet<ThreadId> = of_user.map(|(told, _)| thread(told)).collect();
    if of_user.is_empty() {
        return;
    }
    let last: HashMap<ThreadId, usize> = plot.events.iter().map(thread).zip(0..).collect();
    let (mut events, mut numbers) = (Vec::<Told>::new(), HashMap::new());
    for (index, (told, piece)) in plot.events.iter().zip(pieces).enumerate() {
        let (is_decisive, is_wait) = (decisive.contains(&index), told.is_wait(steps));
        let is_kept = match &piece {
            Some(piece) => {
                piece.begins || piece.returns || piece.waking_step.is_some() || is_wait || told.part != Part::Whole
            }
            None => is_wait && last[&thread(told)] == index && of_user.contains(&thread(told)),
        };
        if !is_kept && !is_decisive {
            continue;
        }
        let told = Told { piece, ..told.clone() };
        match events
            .last_mut()
            .filter(|before| thread(before) == thread(&told) && continues_same_call(before, &told))
        {
            Some(before) => merge_into_previous_event(before, told, is_decisive || is_wait),
            None => events.push(told),
        }
        numbers.insert(index, events.len() - 1);
    }
    plot.events = events;
    let renumber = |(step, event): (&usize, &usize)| Some((*step, *numbers.get(event)?));
    plot.of_step = plot.of_step.iter().filter_map(renumber).collect();
}

fn continues_same_call(before: &Told, told: &Told) -> bool {
    let is_open = matches!(before.part, Part::Whole | Part::Resumed) && told.part != Part::Interrupted;
    is_open && before.piece.is_some() && told.piece.as_ref().is_some_and(|piece| !piece.begins)
}

/// Merges the event `told` into the preceding event. With `leads`, the merged event is described by the later step.
fn merge_into_previous_event(before: &mut Told, told: Told, leads: bool) {
    if let (Some(before), Some(piece)) = (&mut before.piece, &told.piece) {
        (before.first_step_with_object, before.returns) = (piece.first_step_with_object, piece.returns);
        before.waking_step = before.waking_step.or(piece.waking_step);
    }
    if leads {
        (before.step, before.part) = (told.step, told.part);
    }
}

/// Finds the call in the user's code that each event belongs to, before any are merged. `None` for an event outside the user's code.
fn enclosing_user_calls(
    events: &[Told],
    steps: &[Step],
    decisive: &HashSet<usize>,
    wrappers: bool,
    described: &mut Described<'_>,
) -> Vec<Option<Piece>> {
    let mut calls = HashMap::new();
    let mut pieces: Vec<Option<Piece>> = Vec::new();
    let mut latest: HashMap<ThreadId, usize> = HashMap::new();
    for (index, told) in events.iter().enumerate() {
        let step = &steps[told.step];
        let key = (
            &step.stack,
            step.access.is_some(),
            wrappers && may_be_inside_lock_function(step),
        );
        let (call, is_noise) = calls.entry(key).or_insert_with(|| {
            let stack = described.stack(key.0, key.1);
            // Every lock of Rust's standard library reads this counter, to detect poisoning.
            let is_noise = stack.iter().any(|frame| frame.function.contains("panic_count::"));
            (Call::of(&stack, key.2).map(Rc::new), is_noise)
        });
        let is_noise = *is_noise;
        let matters = !is_noise || told.part != Part::Whole || decisive.contains(&index);
        let Some(call) = call.clone().filter(|_| matters) else {
            pieces.push(None);
            continue;
        };
        let is_primitive = matches!(
            step.object,
            None | Some((ObjectKind::Futex | ObjectKind::LockWord | ObjectKind::Atomic, _))
        );
        let mut piece = Piece {
            is_inside: is_primitive && call.callee.is_some(),
            call,
            first_step_with_object: (!is_noise).then_some(told.step),
            waking_step: (step.kind == StepKind::Gives && matches!(step.object, Some((ObjectKind::Futex, _))))
                .then_some(told.step),
            begins: true,
            returns: true,
        };
        if let Some(before) = latest.insert(step.thread, index)
            && let Some(earlier) = &mut pieces[before]
            && (earlier.is_inside && piece.is_inside && earlier.call == piece.call)
        {
            earlier.returns = false;
            piece.first_step_with_object = earlier.first_step_with_object.or(piece.first_step_with_object);
            piece.begins = earlier.begins && events[before].part == Part::Interrupted;
        }
        pieces.push(Some(piece));
    }
    pieces
}

fn may_be_inside_lock_function(step: &Step) -> bool {
    use ObjectKind::*;
    step.access.is_some_and(|access| access.kind.is_atomic())
        || matches!(
            step.object,
            Some((Mutex | RwLock | SpinLock | PythonLock | LockWord | Futex | Semaphore, _))
        )
}
