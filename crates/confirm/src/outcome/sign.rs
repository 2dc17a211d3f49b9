//! Extracts the signs of a run: symptoms such as failures and misuses. Every controlled run passes through [`signs`], whichever search or
//! proof has made it.
//!
//! Races and lock cycles are not extracted here. They are predictions of the detector, and naming them needs the program's site tables.

use crate::outcome::bad_end::BadEnd;
use crate::outcome::freed_use::{self, Code, FreedUsePlace, code};
use crate::outcome::stall::is_stalled_failure;
use crate::outcome::{Outcome, failed_checks, long_timeout};
use crate::run::Run;
use deadheat_model::{HarmKind, MisuseKind};
use deadheat_wire::plan::{Mode, Plan};
use deadheat_wire::record::Misuse;
use std::collections::BTreeSet;

/// The number of innermost stack frames that are compared to decide whether two misuses of synchronisation are the same.
const STACK_FRAMES_IDENTIFYING_MISUSE: usize = 4;

/// A symptom that a run has shown, such as a failure or a misuse. A hunt must either prove it or dismiss it for a stated reason.
#[derive(Clone, Debug)]
pub enum Sign {
    /// A crash, a failed check, a deadlock, a hang, or a use of a freed block that runs under the default schedule do not show.
    Failure(BadEnd, FailureVariant),
    /// A check of the program failed after a thread had been delayed for longer than a program has to tolerate.
    Stall(BadEnd, FailureVariant),
    /// The run was killed, or was stopped long after other runs had ended.
    Overdue,
    /// A detection run saw a block freed twice. Such a run does not quarantine freed blocks, so this is not certain.
    DoubleFree,
    /// A detection run saw the code at these addresses access freed blocks. Such a run merges and hoists its checks, so this is not
    /// certain.
    FreedAccesses(BTreeSet<u64>),
    /// A use of a freed block that the default schedule shows too.
    BaselineUse(HarmKind, FreedUsePlace),
    /// A misuse of synchronisation at these return addresses.
    Misuse(MisuseKind, Vec<u64>),
}

/// Distinguishes bugs that fail in the same way: deadlocks by where their threads wait, and exit statuses by the check that failed. One bug
/// can have several variants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailureVariant {
    waits: BTreeSet<Code>,
    check: Option<String>,
}

impl FailureVariant {
    fn of_run(run: &Run, outcome: &Outcome) -> FailureVariant {
        let records = &run.records;
        let deadlock = records.deadlock.iter().map(|stuck| (stuck.process, &stuck.threads));
        // The stack of a thread that spins differs from run to run.
        let hang = records.hang.iter().filter(|_| records.has_stalled());
        let hang = hang.map(|stuck| (stuck.process, &stuck.threads));
        let mut waits = BTreeSet::new();
        for (process, threads) in deadlock.chain(hang) {
            // The innermost frames often belong to a wrapper that all waits share.
            let frames = threads.iter().flat_map(|thread| &thread.stack);
            waits.extend(frames.map(|address| code(*address, records, process)));
        }
        let has_no_place = matches!(outcome, Outcome::Exit(_) | Outcome::Check(_));
        let check = has_no_place.then(|| failed_checks::failure_lines(run).into_iter().next());
        FailureVariant {
            waits,
            check: check.flatten(),
        }
    }
}

impl Sign {
    /// The symptom for one misuse of synchronisation. If no call is at fault, the symptom is identified by the call that acquired the
    /// object.
    pub fn of_misuse(misuse: &Misuse) -> Sign {
        let stack = match misuse.stack.is_empty() {
            true => &misuse.taken,
            false => &misuse.stack,
        };
        Sign::Misuse(
            misuse.kind,
            stack.iter().take(STACK_FRAMES_IDENTIFYING_MISUSE).copied().collect(),
        )
    }

    /// Whether two runs fail in the same way, and also agree in where their threads wait and in the check that failed.
    pub fn is_same_failure(a: &Run, b: &Run) -> bool {
        let variant = |run: &Run| FailureVariant::of_run(run, &Outcome::of(run));
        BadEnd::of(a).same_cause(&BadEnd::of(b)) && variant(a) == variant(b)
    }

    /// How the run failed, if this symptom is a failure, with or without a long delay of a thread before it.
    pub fn failure(&self) -> Option<&BadEnd> {
        match self {
            Sign::Failure(end, _) | Sign::Stall(end, _) => Some(end),
            _ => None,
        }
    }

    /// Whether this symptom is a misuse of synchronisation that POSIX allows, which is only reported as a note.
    pub fn is_permitted_misuse(&self) -> bool {
        matches!(self, Sign::Misuse(kind, _) if kind.is_hazard())
    }

    /// Whether two signs are the same symptom, so that one proof covers both.
    pub fn is_same_symptom(&self, other: &Sign) -> bool {
        match (self, other) {
            (Sign::Failure(a, x), Sign::Failure(b, y)) | (Sign::Stall(a, x), Sign::Stall(b, y)) => a.same(b) && x == y,
            (Sign::Overdue, Sign::Overdue) | (Sign::DoubleFree, Sign::DoubleFree) => true,
            (Sign::FreedAccesses(a), Sign::FreedAccesses(b)) => a == b,
            (Sign::BaselineUse(a, x), Sign::BaselineUse(b, y)) => (a, x) == (b, y),
            (Sign::Misuse(a, x), Sign::Misuse(b, y)) => (a, x) == (b, y),
            _ => false,
        }
    }
}

/// The signs (failures, misuses and other symptoms) that a run under this plan has shown.
pub fn signs(plan: &Plan, run: &Run) -> Vec<Sign> {
    let records = &run.records;
    let mut signs = Vec::from_iter(records.misuses.iter().map(|misuse| Sign::of_misuse(misuse)));
    for used in &records.baseline_uses {
        let (kind, place) = freed_use::key(used, records);
        signs.push(Sign::BaselineUse(kind, place));
    }
    signs.extend(records.freed_twice.then_some(Sign::DoubleFree));
    // A run that tests a remedy has a lock or an atomic region that the program lacks, and can be stuck because of it.
    let tests_remedy = plan.extension.third.added_lock.is_some() || plan.extension.third.atomic_region.is_some();
    signs.extend((run.is_overdue && !tests_remedy).then_some(Sign::Overdue));
    let lists_accesses = matches!(plan.mode, Mode::Statements { .. }) && plan.extension.second.keeps_freed_blocks;
    let outcome = Outcome::of(run);
    if long_timeout::may_be_polling(run) {
        return signs;
    }
    if lists_accesses && !records.freed_uses.is_empty() {
        let addresses = records.freed_uses.iter().filter_map(|used| used.stack.first());
        signs.push(Sign::FreedAccesses(addresses.copied().collect()));
    } else if outcome.as_harm().is_some() && !(tests_remedy && matches!(outcome, Outcome::Deadlock | Outcome::Hang)) {
        let (end, variant) = (BadEnd::of(run), FailureVariant::of_run(run, &outcome));
        match is_stalled_failure(run) {
            // A program cannot be expected to meet its deadlines if the plan makes every wait long.
            true if plan.extension.third.min_wait_ns > 0 => {}
            true => signs.push(Sign::Stall(end, variant)),
            false => signs.push(Sign::Failure(end, variant)),
        }
    }
    signs
}
