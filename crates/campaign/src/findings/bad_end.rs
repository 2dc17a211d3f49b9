//! Bad ends that no racing pair is the cause of: findings of their own.

use crate::findings::describe::{Described, Names};
use crate::findings::stuck::Stuck;
use crate::program::context::Context;
use crate::program::hash::Fnv;
use deadheat_confirm::outcome::{Outcome, panic};
use deadheat_confirm::stall::{is_stalled_failure, needs_stall, stall_ms};
use deadheat_confirm::ProvenFailure;
use deadheat_model::{Evidence, FindingKind, Harm, HarmKind, ObjectKind, Verdict, WaitReason};
use deadheat_report::finding::{self, Finding, Frame};
use deadheat_report::task::Task;
use deadheat_wire::record::Waiting;
use std::collections::HashSet;

const STALLED: &str = "these threads wait without a deadline, while all others only repeat the same waits";
const NEEDS_REUSE: &str = "it needs a new block to get the address of a freed one";

/// A failure with reused blocks is tried without them first, unless it needs a stall.
fn needs_reuse(bad: &ProvenFailure) -> bool {
    bad.proof.plan.extension.reuses_blocks && !is_stalled_failure(&bad.proof.run)
}

/// The kind of a bad end. A crash or an abort is a crash, wherever it came from; a failed expectation
/// (assertion, exception, exit status) is an order violation, since other orders fulfil it.
fn kind(bad: &ProvenFailure, stuck: Option<&Stuck>) -> FindingKind {
    let kind = by_harm(bad, stuck);
    if kind == FindingKind::LostWakeup && stuck.is_some_and(|stuck| stuck.sleeps_in_lock) {
        return FindingKind::Deadlock;
    }
    // With stale reads, the order of the trace does not tell what a thread saw.
    let is_sc = deadheat_confirm::weak::choices(&bad.proof.run).is_empty();
    let failed = is_sc && matches!(kind, FindingKind::OrderViolation | FindingKind::Crash);
    match &bad.proof.story {
        Some(story) if failed && story.is_unserialisable() => FindingKind::AtomicityViolation,
        _ => kind,
    }
}

fn by_harm(bad: &ProvenFailure, stuck: Option<&Stuck>) -> FindingKind {
    let awaits_lock = stuck.is_some_and(|stuck| stuck.tasks.iter().any(Task::awaits_lock));
    let threads = stuck.map_or(&[][..], |stuck| &stuck.threads);
    match bad.harm.kind {
        HarmKind::Deadlock if lost_wakeup(threads) && !awaits_lock => FindingKind::LostWakeup,
        HarmKind::Deadlock => FindingKind::Deadlock,
        HarmKind::Hang if !ring(threads).is_empty() => FindingKind::Deadlock,
        HarmKind::Hang => FindingKind::Hang,
        HarmKind::Signal | HarmKind::Abort | HarmKind::Sanitizer => FindingKind::Crash,
        HarmKind::Assertion
        | HarmKind::UncaughtException
        | HarmKind::Panic
        | HarmKind::ExitStatus
        | HarmKind::UseAfterFree
        | HarmKind::DoubleFree
        | HarmKind::Check => FindingKind::OrderViolation,
    }
}

/// Nobody holds what is waited for, and someone waits to be signalled.
fn lost_wakeup(threads: &[Waiting]) -> bool {
    let signalled = |w: &Waiting| {
        matches!(
            w.reason,
            WaitReason::Object(ObjectKind::Condition | ObjectKind::Semaphore | ObjectKind::Futex, _)
                | WaitReason::External
        )
    };
    let on_lock = |w: &Waiting| {
        w.holder.is_some()
            && matches!(
                w.reason,
                WaitReason::Object(
                    ObjectKind::Mutex | ObjectKind::RwLock | ObjectKind::SpinLock | ObjectKind::PythonLock | ObjectKind::LockWord,
                    _
                )
            )
    };
    threads.iter().any(signalled) && !threads.iter().any(on_lock)
}

/// Most threads that a finding lists; the rest is counted.
const MOST: usize = 64;

/// The first of the threads, those with an index in `ring` before the others, and how many are left out.
fn bounded(threads: Vec<finding::Waiting>, ring: &[usize]) -> (Vec<finding::Waiting>, u32) {
    let (first, rest): (Vec<_>, Vec<_>) = threads.into_iter().enumerate().partition(|(n, _)| ring.contains(n));
    let mut kept: Vec<_> = first.into_iter().chain(rest).map(|(_, thread)| thread).collect();
    let left_out = kept.len().saturating_sub(MOST);
    kept.truncate(MOST);
    (kept, left_out as u32)
}

/// The threads of a deadlock that wait for one another, of all that wait; none where no ring is seen.
fn ring(threads: &[Waiting]) -> Vec<usize> {
    let next = |n: usize| threads.iter().position(|t| Some(t.thread) == threads[n].holder);
    for first in 0..threads.len() {
        let mut ring = vec![first];
        while let Some(n) = ring.last().and_then(|n| next(*n)) {
            if n == first {
                return ring;
            }
            if ring.contains(&n) {
                break;
            }
            ring.push(n);
        }
    }
    Vec::new()
}

/// The names of the places where stacks stand, each once, in order: what a finding without accesses is named by.
pub(crate) fn place_names<'a>(stacks: impl Iterator<Item = &'a Vec<Frame>>) -> Vec<String> {
    frame_names(stacks.filter_map(|stack| finding::own(stack)))
}

fn frame_names<'a>(frames: impl Iterator<Item = &'a Frame>) -> Vec<String> {
    let mut places: Vec<String> = frames.map(|f| format!("{}:{}", f.function, f.place())).collect();
    places.sort();
    places.dedup();
    places
}

/// The fingerprint of a finding without accesses: a hash of its kind and the innermost places of its stacks, or of
/// `placeless` if there are none. All bugs that end in one library function would share it, so it is then corrected by the
/// places in the user's code.
pub(crate) fn fingerprint(kind: FindingKind, stacks: &[&Vec<Frame>], placeless: Option<&str>) -> String {
    let innermost = frame_names(stacks.iter().filter_map(|stack| stack.iter().find(|f| f.line > 0)));
    let mut hash = Fnv::default();
    hash.text(&deadheat_report::schema::name(&kind));
    let placeless = placeless.filter(|_| innermost.is_empty());
    for part in innermost.iter().map(String::as_str).chain(placeless) {
        hash.text(part);
    }
    match place_names(stacks.iter().copied()) {
        own if own == innermost => hash.hex(),
        own => deadheat_report::cause::corrected(&hash.hex(), &own.join(" ")),
    }
}

/// The threads that wait, as a finding lists them, and how many it leaves out.
pub(crate) fn waiting(described: &mut Described<'_>, stuck: &[Waiting]) -> (Vec<finding::Waiting>, u32) {
    bounded(described.waiting(stuck), &ring(stuck))
}

/// What one finding tells of for all ends like it: uses of blocks that were freed at one place, or the same harm at the
/// same place, addresses and messages apart.
fn cause(finding: &Finding) -> Option<(HarmKind, String)> {
    let harm = finding.harm.as_ref()?;
    let place = |stack: &[Frame]| {
        stack
            .first()
            .map(|f| format!("{}:{}:{}", f.function, f.place(), f.column))
    };
    let detail = match harm.kind {
        HarmKind::UseAfterFree | HarmKind::DoubleFree => {
            let block = finding.freed.as_ref()?;
            if let Some(freed) = &block.freed {
                return Some((HarmKind::UseAfterFree, place(&freed.stack)?));
            }
            format!("used {}", place(&block.used.stack)?)
        }
        HarmKind::Signal => harm.detail.split(' ').next()?.into(),
        HarmKind::Deadlock => place_names(finding.threads.iter().map(|t| &t.stack)).join(" "),
        HarmKind::UncaughtException | HarmKind::Panic | HarmKind::Check | HarmKind::Sanitizer => String::new(),
        _ => harm.detail.clone(),
    };
    let own = |stack: &[Frame]| stack.iter().position(|f| f.line > 0 && !f.of_system()).unwrap_or(0);
    let ended = finding.ended_at.as_ref();
    let at = ended.and_then(|end| place(&end.stack[own(&end.stack)..]));
    Some((harm.kind, format!("{detail} {}", at.unwrap_or_default())))
}

/// What racing pairs among findings have as their harm.
fn laid<'f>(findings: impl Iterator<Item = &'f Finding>) -> HashSet<(HarmKind, String)> {
    findings.filter(|f| !f.accesses.is_empty()).filter_map(cause).collect()
}

/// Whether a racing pair among the findings has this bad end as its harm.
pub(crate) fn is_laid(end: &Finding, findings: &[Finding]) -> bool {
    shared_cause(end).is_some_and(|cause| laid(findings.iter()).contains(&cause))
}

/// The cause that a race may share with a failure. A gap between two locks or atomic operations is a bug of its own.
fn shared_cause(end: &Finding) -> Option<(HarmKind, String)> {
    cause(end).filter(|_| end.kind != FindingKind::AtomicityViolation)
}

/// Whether a finding is a bad end and no more. A predicted cycle of waiting was tried for itself.
pub(crate) fn is_mere_end(finding: &Finding) -> bool {
    finding.accesses.is_empty() && finding.misuse.is_none() && finding.tries == 0
}

/// Leaves out the bad ends that a racing pair among the findings has as its harm, whichever hunt found either, and the timing
/// assumptions whose failure is known to need no stall.
pub fn leave_out_laid<T>(found: &mut Vec<T>, of: impl Fn(&T) -> &Finding) {
    let laid = laid(found.iter().map(&of));
    found.retain(|f| !(is_mere_end(of(f)) && shared_cause(of(f)).is_some_and(|cause| laid.contains(&cause))));
    let failure = |f: &Finding| (cause(f), f.harm.clone());
    let harmful = found.iter().map(&of).filter(|f| f.verdict == Verdict::Harmful);
    let harmful: Vec<_> = harmful.map(failure).collect();
    found.retain(|f| of(f).verdict != Verdict::Timing || !harmful.contains(&failure(of(f))));
}

/// The finding of a bad end that a program comes to whatever the order of its threads.
pub fn crash(names: &mut Names<'_>, bad: &ProvenFailure) -> Finding {
    let finding = finding(names, bad);
    Finding {
        kind: match finding.kind {
            FindingKind::OrderViolation | FindingKind::AtomicityViolation => FindingKind::Crash,
            kind => kind,
        },
        ..finding
    }
}

/// The finding of a failed check that needs the long stall of this run.
pub fn timing(names: &mut Names<'_>, bad: &ProvenFailure) -> Finding {
    Finding {
        kind: FindingKind::OrderViolation,
        verdict: Verdict::Timing,
        needs_stall_ms: Some(stall_ms(&bad.proof.run)),
        ..finding(names, bad)
    }
}

/// The finding of a bad run.
pub fn finding(names: &mut Names<'_>, bad: &ProvenFailure) -> Finding {
    let records = &bad.proof.run.records;
    let stuck = Stuck::of(names, &bad.proof);
    let (kind, named_kind) = (kind(bad, stuck.as_ref()), by_harm(bad, stuck.as_ref()));
    let (threads, ended_at) = match &stuck {
        Some(stuck) => {
            let context = Context::of(records, stuck.process);
            (names.of(&context).waiting(&stuck.threads), None)
        }
        None => (Vec::new(), names.end(&bad.proof.run)),
    };
    let process = stuck.as_ref().map(|stuck| stuck.process);
    let process = process.or(records.worst_end().map(|e| e.process));
    let freed = names.freed(records);
    let ring = ring(stuck.as_ref().map_or(&[], |stuck| &stuck.threads));
    let tasks = stuck
        .filter(|_| ring.is_empty())
        .map_or_else(Vec::new, |stuck| stuck.tasks);
    let of_ring = threads
        .iter()
        .enumerate()
        .filter(|(n, _)| ring.is_empty() || ring.contains(n));
    // What came of a freed block's use is not what it is named by.
    let stacks: Vec<&Vec<Frame>> = match &freed {
        Some(block) => [&block.used]
            .into_iter()
            .chain(&block.freed)
            .map(|p| &p.stack)
            .collect(),
        // Which workers of an executor wait, and where, differs between the runs of one bug.
        None if !tasks.is_empty() => tasks.iter().map(|task| &task.stack).collect(),
        None => of_ring
            .map(|(_, t)| &t.stack)
            .chain(ended_at.iter().map(|p| &p.stack))
            .collect(),
    };
    // The name does not depend on whether the execution was minimised.
    let fingerprint = fingerprint(named_kind, &stacks, Some(&text_of(bad)));
    let (threads, threads_left_out) = bounded(threads, &ring);
    let story = crate::findings::story::of(names, &bad.proof);
    let placeless = why_placeless(bad, ended_at.as_ref()).filter(|_| freed.is_none());
    Finding {
        story,
        verdict: Verdict::Harmful,
        evidence: Some(Evidence::Happened),
        varies: bad.proof.varies,
        process: records.told(process.unwrap_or(0)),
        accesses: Vec::new(),
        orders: Vec::new(),
        threads,
        threads_left_out,
        tasks,
        output: super::output::of_failure(&bad.proof.run),
        weak_memory: names.weak_memory(&bad.proof),
        ended_at,
        freed,
        harm: Some(Harm {
            detail: match kind {
                _ if let Some(delay) = super::describe::missed_signal(&bad.proof.run) => delay,
                FindingKind::LostWakeup => "every thread waits, and no thread is left to wake them".into(),
                _ if records.has_stalled() => STALLED.into(),
                _ => bad.harm.detail.clone(),
            },
            ..bad.harm
        }),
        needs_stall_ms: needs_stall(&bad.proof.run).then(|| stall_ms(&bad.proof.run)),
        reasons: Vec::from_iter(needs_reuse(bad).then_some(NEEDS_REUSE).into_iter().chain(placeless).map(String::from)),
        ..Finding::suspected(kind, fingerprint)
    }
}

/// Why a crash has no place in the source, if it has none.
fn why_placeless(bad: &ProvenFailure, place: Option<&finding::Place>) -> Option<&'static str> {
    match place {
        _ if !matches!(bad.harm.kind, HarmKind::Signal | HarmKind::Abort) => None,
        Some(place) if place.stack.iter().any(|frame| frame.line > 0) => None,
        Some(place) if place.stack.is_empty() => Some("the crash has no place, because the stack of its thread is damaged"),
        Some(_) => Some("the crash has no place in the source, because the code on its stack has no debug information"),
        None => Some("the crash has no place, because the process ended before deadheat could read a stack"),
    }
}

/// What of a harm is the same in every run: no address.
fn text_of(bad: &ProvenFailure) -> String {
    let run = &bad.proof.run;
    // Earlier releases reported the last panic, and fingerprints must not change.
    let last_panic = || {
        panic::all(&run.stderr.text())
            .pop()
            .or_else(|| panic::all(&run.stdout.text()).pop())
    };
    match &bad.outcome {
        Outcome::Signal { signal, .. } => format!("signal {signal}"),
        Outcome::Panic(_) => last_panic().unwrap_or_default(),
        _ => bad.harm.detail.clone(),
    }
}
