//! Describes in words what a thread does in an event of a trace.

use super::folding::Piece;
use super::{Part, Told};
use crate::findings::describe::{Described, kind_of_object};
use deadheat_model::{ObjectKind, SiteKind};
use deadheat_report::call::Effect;
use deadheat_report::object_name::Name;
use deadheat_wire::record::{Step, StepKind};

/// The description of a trace event in words, with its effect and the name of the object that it uses.
pub(super) struct EventDescription {
    pub does: String,
    pub effect: Option<Effect>,
    pub object: Option<Name>,
}

/// Describes one trace event. With `torn`, a preempted read-modify-write statement is described as a separate read and write.
pub(super) fn of(told: &Told, steps: &[Step], torn: bool, described: &mut Described<'_>) -> EventDescription {
    let step = &steps[told.step];
    let is_torn = torn && step.access.is_some_and(|access| access.kind == SiteKind::ReadWrite);
    let is_torn = is_torn && matches!(told.part, Part::Interrupted | Part::Resumed);
    let piece = told.piece.as_ref().filter(|piece| piece.is_inside && !is_torn);
    let mut sentence = match piece {
        Some(piece) => describe_call(told, piece, steps, described),
        None => describe_step(step, told.is_wait(steps), described),
    };
    let object = object_noun_phrase(sentence.object.as_ref());
    match told.part {
        Part::Interrupted => {
            sentence.effect = Some(Effect::Preempted);
            sentence.does = match piece.and_then(|piece| piece.call.callee.as_ref().filter(|_| !piece.begins)) {
                _ if is_torn => format!("reads {object} and is preempted before it writes it"),
                Some(callee) => format!("is preempted inside `{callee}`"),
                None => format!("is preempted before it {}", sentence.does),
            };
        }
        Part::Resumed if is_torn => sentence.does = format!("writes {object}"),
        _ => {}
    }
    sentence
}

fn name_of_accessed_object(step: &Step, described: &mut Described<'_>) -> Option<Name> {
    match (step.access, step.object) {
        (Some(access), _) => Some(described.name(access.bytes.start, &step.memory)),
        (_, Some((ObjectKind::Thread, object))) => Some(Name::Text(format!("T{}", object.address))),
        (_, object) => Some(described.named(object?.1)),
    }
}

/// Formats an object's name so that it can follow a verb in a sentence.
fn object_noun_phrase(name: Option<&Name>) -> String {
    match name {
        Some(name @ Name::Variable(_)) => name.to_string(),
        Some(address) => format!("object {address}"),
        None => "an object".into(),
    }
}

fn describe_call(told: &Told, piece: &Piece, steps: &[Step], described: &mut Described<'_>) -> EventDescription {
    let (callee, is_wait) = (piece.call.callee.as_deref().unwrap_or_default(), told.is_wait(steps));
    let named_by = match piece.call.effect {
        None if is_wait => Some(told.step),
        None => piece.waking_step.or(piece.first_step_with_object),
        Some(_) => piece.first_step_with_object,
    };
    let object = named_by.and_then(|step| name_of_accessed_object(&steps[step], described));
    let it = object_noun_phrase(object.as_ref());
    // A futex may belong to the thread and not to the object that the user knows.
    let is_known = named_by.is_some_and(|step| !matches!(steps[step].object, Some((ObjectKind::Futex, _))));
    let is_whole = piece.returns || told.part == Part::Interrupted;
    let (does, effect) = match piece.call.effect {
        Some(Effect::Locks) if is_wait && is_known => (format!("waits to lock {it}"), Some(Effect::Waits)),
        _ if is_wait => (format!("waits in `{callee}`"), Some(Effect::Waits)),
        Some(Effect::Locks) if is_known && is_whole => (format!("locks {it}"), Some(Effect::Locks)),
        Some(Effect::Locks) if is_known => (format!("tries to lock {it}"), None),
        Some(Effect::Unlocks) if is_known && piece.begins => (format!("unlocks {it}"), Some(Effect::Unlocks)),
        effect => {
            let does = match piece.begins {
                true if is_known => format!("calls `{callee}`, which uses {it}"),
                true => format!("calls `{callee}`"),
                false => format!("continues in `{callee}`"),
            };
            (
                does,
                piece.waking_step.filter(|_| effect.is_none()).map(|_| Effect::Signals),
            )
        }
    };
    EventDescription { does, effect, object }
}

fn describe_step(step: &Step, is_wait: bool, described: &mut Described<'_>) -> EventDescription {
    let object = name_of_accessed_object(step, described);
    let (does, effect) = match (step.access, step.object) {
        (Some(access), _) if let Some(number) = described.descriptor(access.bytes.start) => {
            let verb = if access.kind.writes() {
                "closes or replaces"
            } else {
                "uses"
            };
            (format!("{verb} descriptor {number}"), None)
        }
        (Some(access), _) => {
            let atomically = if access.kind.is_atomic() { "atomically " } else { "" };
            let is_call = described.sites.is_on_sync_object(access.site);
            let verb = match access.kind {
                SiteKind::Read if is_call => "uses",
                SiteKind::Write if is_call => "initialises or destroys",
                SiteKind::Read | SiteKind::AtomicLoad => "reads",
                SiteKind::Write | SiteKind::AtomicStore => "writes",
                SiteKind::Free => "frees",
                _ => "updates",
            };
            (
                format!("{atomically}{verb} {}", object_noun_phrase(object.as_ref())),
                None,
            )
        }
        (_, Some((kind, _))) => {
            let (verb, effect) = verb_and_effect(if is_wait { StepKind::Waits } else { step.kind }, kind);
            let name = object.as_ref().map(Name::to_string).unwrap_or_default();
            (format!("{verb} {} {name}", kind_of_object(kind)), effect)
        }
        _ => match step.kind {
            StepKind::Creates => ("creates a thread".into(), None),
            StepKind::Ends => ("ends".into(), None),
            _ => ("waits".into(), Some(Effect::Waits)),
        },
    };
    EventDescription { does, effect, object }
}

fn verb_and_effect(step: StepKind, object: ObjectKind) -> (&'static str, Option<Effect>) {
    use ObjectKind::*;
    match (step, object) {
        (StepKind::Takes, Mutex | RwLock | SpinLock | PythonLock | LockWord | Stream) => ("locks", Some(Effect::Locks)),
        (StepKind::Gives, Mutex | RwLock | SpinLock | PythonLock | LockWord | Stream) => {
            ("unlocks", Some(Effect::Unlocks))
        }
        (StepKind::Takes, Condition | Futex | Barrier) => ("starts to wait on", None),
        (StepKind::Takes, PythonObject) => ("uses", None),
        (StepKind::Gives, PythonObject) => ("changes or destroys", None),
        (StepKind::Takes, Thread) => ("joins", None),
        (StepKind::Takes, _) => ("acquires", None),
        (StepKind::Gives, Condition | Futex) => ("signals", Some(Effect::Signals)),
        (StepKind::Gives, Semaphore) => ("posts", None),
        (StepKind::Gives, _) => ("releases", None),
        (_, Thread) => ("waits for the end of", Some(Effect::Waits)),
        _ => ("waits for", Some(Effect::Waits)),
    }
}
