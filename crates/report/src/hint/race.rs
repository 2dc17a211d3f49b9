//! Advice for a data race.

use super::{FixHint, observation_hint, tested_advice, untested_advice};
use crate::call::{Call, Effect, is_statement};
use crate::finding::{Access, ChannelAtomics, Event, Finding, Frame, Lock, LockRemedy};
use crate::frame::is_same_line_and_column;
use crate::text::who;
use crate::{dependency, weak, words};
use deadheat_model::{AccessKind, Verdict};
use std::collections::BTreeSet;

fn access_location(access: &Access) -> String {
    let frames = access.user_frames();
    frames.first().map_or_else(|| access.place(), Frame::place)
}

fn is_in_dependency_crate(access: &Access) -> bool {
    dependency::statement_in_dependency_crate(&access.stack).is_some()
}

/// The general hint for a data race: a suggested fix, or an observation about its cause.
pub(super) fn general_race_hint(finding: &Finding, first: &Access, second: &Access, others: &[&Finding]) -> FixHint {
    if let [Some(frame), Some(_)] =
        [first, second].map(|access| dependency::statement_in_dependency_crate(&access.stack))
    {
        let function = dependency::function_with_crate(frame);
        return observation_hint(format!(
            "the race is inside {function}; unless unsafe code of yours shares the object, the bug is in that crate"
        ));
    }
    // A mutex would not help: the call may block, or come after the `close`.
    if crate::words::is_on_descriptor(finding) {
        return observation_hint(
            "one thread closes the descriptor while another still uses it, so that call may fail or reach another file"
                .into(),
        );
    }
    let failing = finding.orders.first().filter(|_| finding.harm.is_some());
    let early = failing.and_then(|order| [first, second].into_iter().find(|access| access.role == order.first));
    if let Some(hint) = lifetime_race_hint(first, second) {
        return hint;
    }
    let pairs = [(first, second), (second, first)];
    if first.function.contains(".omp") || first.function.contains("._omp_fn") {
        return untested_advice(
            "the threads of the region share this memory; use a reduction, private, atomic or critical",
        );
    }
    if is_in_dependency_crate(first) || is_in_dependency_crate(second) {
        return observation_hint("nothing orders the two accesses, and one of them is inside a dependency".into());
    }
    let is_direct = [first, second]
        .iter()
        .all(|access| access.is_direct() && access.call.is_none());
    let explains =
        |places: &[String; 2]| is_direct && (finding.harm.is_none() || is_update_interleaved(finding, places));
    if let Some([read, write]) = read_then_write_locations(finding, others).filter(explains) {
        return untested_advice(format!(
            "another thread can run between the read at {read} and the write at {write}, even if both are atomic; hold one \
             mutex across both"
        ));
    }
    // Two calls that write fail because they overlap. A read may fail because of what it finds, also under a lock.
    let has_read = pairs.iter().any(|(one, _)| one.kind == AccessKind::Read);
    if let Some(early) = early.filter(|_| (is_direct || has_read) && failing.is_some_and(|order| !order.torn)) {
        let late = if early == first { second } else { first };
        let [early, late] =
            [early, late].map(|access| format!("{} at {}", who(access.thread.number), access_location(access)));
        if !is_direct {
            return observation_hint(format!(
                "this run fails because {early} comes before {late}, and nothing orders them"
            ));
        }
        return observation_hint(format!(
            "this run fails because {early} comes before {late}, so making both accesses atomic is not enough"
        ));
    }
    if let Some((_, plain)) = pairs.iter().find(|(one, other)| one.atomic && !other.atomic) {
        // A library's plain access, such as that of a constructor or of `memset`, cannot be made atomic.
        return match plain.is_direct() {
            true => untested_advice(format!(
                "the other access is atomic; make the one at {} atomic too",
                access_location(plain)
            )),
            false => observation_hint(format!(
                "the call at {} accesses an atomic as plain memory while another thread uses it",
                access_location(plain)
            )),
        };
    }
    // One mutex at an access and at its caller would deadlock.
    let callers = Vec::from_iter(
        [first, second]
            .into_iter()
            .flat_map(|access| access.user_frames().into_iter().skip(1)),
    );
    let is_caller = |access: &Access| callers.iter().any(|caller| caller.place() == access_location(access));
    if let Some(places) = other_locations_to_fix(finding, others, is_caller) {
        return observation_hint(format!(
            "nothing orders the two accesses, and the call at {places} that leads to them races too"
        ));
    }
    let remedy = match is_direct {
        true if pairs.iter().any(|(one, _)| one.kind == AccessKind::ReadWrite) => {
            "hold one mutex at both, update the variable with one atomic read-modify-write"
        }
        true => "hold one mutex at both, make the variable atomic",
        false => "hold one mutex around both calls",
    };
    let text = format!("nothing orders the two accesses; {remedy}, or let one thread wait for the other");
    let further = other_locations_to_fix(finding, others, |_| true).map(|places| format!("; do the same at {places}"));
    untested_advice(text + &further.unwrap_or_default())
}

/// Lists the source locations of further racing accesses in `others` that satisfy `test` and need a change too. Data that is only passed on
/// through another race needs none.
fn other_locations_to_fix(main: &Finding, others: &[&Finding], test: impl Fn(&Access) -> bool) -> Option<String> {
    const MAX_LISTED_LOCATIONS: usize = 3;
    let line = |access: &Access| {
        access
            .user_frames()
            .first()
            .map(|frame| (frame.file.clone(), frame.line))
    };
    let mut known = BTreeSet::from_iter(main.accesses.iter().map(line));
    let races = others
        .iter()
        .filter(|entry| entry.channel.is_none() && entry.verdict > Verdict::Suspected);
    let accesses = races
        .flat_map(|entry| &entry.accesses)
        .filter(|access| access.kind != AccessKind::Free && test(access));
    let places = Vec::from_iter(
        accesses
            .filter(|access| known.insert(line(access)))
            .map(access_location),
    );
    match places.len() {
        0 => None,
        1..=MAX_LISTED_LOCATIONS => Some(places.join(", ")),
        all => Some(format!(
            "{} and {} more",
            places[..MAX_LISTED_LOCATIONS].join(", "),
            all - MAX_LISTED_LOCATIONS
        )),
    }
}

/// The hint for a race whose accesses are never simultaneous, because the second waits for an atomic whose memory ordering is too weak to
/// order them.
pub(super) fn weak_ordering_hint(atomics: &ChannelAtomics) -> Option<FixHint> {
    let at = |stack| {
        weak::frame_specifying_ordering(stack)
            .filter(|frame| !frame.of_system())
            .map(Frame::place)
    };
    let (store, load) = (at(&atomics.store), at(&atomics.load)?);
    // Either may be a read-modify-write, which must keep the ordering that it has.
    let change = match (atomics.releases, atomics.acquires, &store) {
        (false, _, Some(store)) | (_, false, Some(store)) if *store == load => "make this operation acq_rel",
        (false, false, Some(_)) => "add release ordering to the store and acquire ordering to the load",
        (false, true, Some(_)) => "add release ordering to the store",
        (true, false, _) => "add acquire ordering to the load",
        _ => return None,
    };
    let store = store.map_or("a release store".into(), |place| format!("the atomic store at {place}"));
    let text = format!("the data passes from {store} to the atomic load at {load}, which do not synchronise");
    Some(match atomics.is_only {
        true => untested_advice(format!("{text}; {change}")),
        false => observation_hint(text),
    })
}

/// The source locations of a read and a later write of one variable in one function, which together form a non-atomic update. `None` if one
/// of the findings has any other access to the variable, since one mutex across the two would then not be enough.
fn read_then_write_locations(finding: &Finding, others: &[&Finding]) -> Option<[String; 2]> {
    let entries = others
        .iter()
        .copied()
        .filter(|other| other.member() == finding.member());
    let entries = Vec::from_iter([finding].into_iter().chain(entries));
    let accesses = Vec::from_iter(entries.iter().flat_map(|entry| &entry.accesses));
    // If only one thread makes the write, the read may be in another branch.
    let is_shared = |write: &Access| {
        let is_there = |access: &Access| access_location(access) == access_location(write);
        entries
            .iter()
            .any(|entry| entry.accesses.iter().filter(|access| is_there(access)).count() == 2)
    };
    let of_kind = |kind| accesses.iter().filter(move |access| access.kind == kind);
    let update = |read: &Access, write: &Access| {
        let covers =
            |access: &Access| [access_location(read), access_location(write)].contains(&access_location(access));
        let [from, to] = [read, write].map(|access| access.user_frames().into_iter().next());
        let (from, to) = (from?, to?);
        let is_update = from.function == to.function && from.line <= to.line && !is_same_line_and_column(&from, &to);
        (is_update && is_shared(write) && accesses.iter().copied().all(covers)).then(|| [from.place(), to.place()])
    };
    of_kind(AccessKind::Read).find_map(|read| of_kind(AccessKind::Write).find_map(|write| update(read, write)))
}

/// Whether the failing run has a step of another thread between one thread's steps at the locations `read` and `write`.
fn is_update_interleaved(finding: &Finding, [read, write]: &[String; 2]) -> bool {
    let is_at = |event: &Event, place: &str| event.stack.iter().chain(&event.at).any(|frame| frame.place() == place);
    let events = finding.trace_events();
    let is_split = |(at, first): (usize, &Event)| {
        let later = &events[at + 1..];
        let own = |event: &Event| event.thread == first.thread && event.effect != Some(Effect::Preempted);
        let end = later.iter().position(|event| own(event) && is_at(event, write));
        is_at(first, read)
            && later[..end.unwrap_or(0)]
                .iter()
                .any(|event| event.thread != first.thread)
    };
    events.iter().enumerate().any(is_split)
}

/// The hint for a race with the end or the start of an object's lifetime. It gives no advice: which thread should wait, or own the object,
/// is a matter of design.
fn lifetime_race_hint(first: &Access, second: &Access) -> Option<FixHint> {
    let pairs = [(first, second), (second, first)];
    let destroys = |access: &Access| access.user_frames().iter().any(|frame| frame.function.contains("::~"));
    let text = if let Some((end, used)) = pairs.iter().find(|(one, _)| one.kind == AccessKind::Free) {
        format!(
            "nothing orders the access at {} before the free at {}",
            access_location(used),
            access_location(end)
        )
    } else if let Some((end, used)) = pairs.iter().find(|(one, other)| destroys(one) && !destroys(other)) {
        format!(
            "nothing orders the access at {} and the destructor's at {}",
            access_location(used),
            access_location(end)
        )
    } else {
        let (other, used) = pairs
            .iter()
            .find(|(_, used)| used.sync_object && used.kind == AccessKind::Read)?;
        format!(
            "the call at {} can use the object while {} initialises or destroys it",
            access_location(used),
            access_location(other)
        )
    };
    Some(observation_hint(text))
}

/// The hint that follows from the locks held at the accesses of a race. A lock is recommended only if runs have passed with it.
pub(super) fn locking_hint(finding: &Finding, first: &Access, second: &Access, others: &[&Finding]) -> Option<FixHint> {
    if is_in_dependency_crate(first) || is_in_dependency_crate(second) || lifetime_race_hint(first, second).is_some() {
        return None;
    }
    let pairs = [(first, second), (second, first)];
    // Another entry's runs count if it has the same two statements.
    let is_alike = |entry: &&Finding| {
        let own = [first, second].map(access_location);
        let is_own = |access: &Access| own.contains(&access_location(access));
        entry.accesses.iter().all(is_own) && pairs.iter().any(|(one, _)| !one.locks.is_empty())
    };
    let remedy = [finding]
        .into_iter()
        .chain(others.iter().copied().filter(is_alike))
        .find_map(|entry| tested_lock_fix_hint(entry, finding, others));
    remedy.or_else(|| {
        pairs
            .iter()
            .find_map(|(locked, other)| lockset_mismatch_hint(locked, other))
    })
}

fn is_lock_held(access: &Access, lock: &Lock) -> bool {
    access.locks.iter().any(|held| held.name.names_same_object(&lock.name))
}

/// The hint for the locking fix that was tested for `entry`, which is `main` or another finding with the same root cause.
fn tested_lock_fix_hint(entry: &Finding, main: &Finding, others: &[&Finding]) -> Option<FixHint> {
    let LockRemedy {
        thread,
        lock,
        unlock,
        taken,
    } = entry.lock_remedy.as_ref()?;
    let lacking = entry.accesses.iter().find(|access| access.thread.number == *thread)?;
    let here = access_location(lacking);
    let name = format!("{} {}", lock.kind, lock.name);
    if !unlock.is_empty() {
        let unlocked = Call::of(unlock, true)?.at;
        let text = format!(
            "the other thread gets in because {name} is unlocked at {}",
            unlocked.place()
        );
        // An access in another function may be far away, and all that lies between would run under the lock.
        return Some(match lacking.user_frames().first()?.function == unlocked.function {
            true => untested_advice(format!("{text}; keep it locked for the access at {here}")),
            false => observation_hint(text),
        });
    }
    let holding = entry.accesses.iter().find(|access| access.thread.number != *thread)?;
    // Under another lock it would make a new lock order, and code that the test does not run may have the opposite one.
    let keeper = lock_holder_in_same_file(holding, taken).filter(|_| lacking.locks.is_empty())?;
    if is_rust_read_lock(taken) {
        return Some(write_lock_hint(holding, lacking, &name));
    }
    // Both threads may be in one helper, and only a caller of it has the lock.
    let mut callers = holding.user_frames().into_iter().zip(lacking.user_frames());
    if access_location(holding) == here {
        // If both have run the function that locks, both may hold the lock for reading.
        let ends_search = |(with, without): &(Frame, Frame)| {
            !is_same_line_and_column(with, without) || with.function == keeper.function
        };
        let (with, without) = callers
            .find(ends_search)
            .filter(|(with, without)| !is_same_line_and_column(with, without))?;
        let (with, without) = (with.place(), without.place());
        return Some(tested_advice(format!(
            "the call at {with} holds {name}; the one at {without} does not, so hold it there too"
        )));
    }
    let accesses = others.iter().chain([&main]).flat_map(|entry| &entry.accesses);
    let places: BTreeSet<String> = accesses
        .filter(|access| is_lock_held(access, lock))
        .map(access_location)
        .collect();
    let holders = match places.len() {
        1 => format!("the access at {} holds", places.first()?),
        count => format!("{count} other accesses hold"),
    };
    // The runs have added the lock only to this entry's accesses.
    if let Some(further) = other_locations_to_fix(entry, others, |access| !is_lock_held(access, lock)) {
        return Some(observation_hint(format!(
            "{holders} {name}; those at {here}, {further} do not"
        )));
    }
    // Runs show only the callers of the test, and none of those before the first thread starts.
    let callers = match lacking.user_frames().len() {
        0 | 1 => "",
        _ => "; if other callers hold it already, lock it in this caller instead",
    };
    Some(tested_advice(format!(
        "{holders} {name}; the one at {here} does not, so hold it there too{callers}"
    )))
}

/// Whether this stack acquires a Rust `RwLock` for reading. The detector takes its first reader for an exclusive holder, and does not see
/// further readers, so the other access of a race may hold the lock as well.
fn is_rust_read_lock(taken: &[Frame]) -> bool {
    let read_methods = ["::read", "::try_read", "::lock_shared", "::try_lock_shared"];
    let reads = |name: &str| name.contains("RwLock") && read_methods.iter().any(|method| name.ends_with(method));
    taken.iter().any(|frame| reads(&frame.function))
}

/// The advice for a race in which `holding` has the lock `name` for reading. It is right whether or not `other` has it for reading too.
fn write_lock_hint(holding: &Access, other: &Access, name: &str) -> FixHint {
    let need = |access: &Access| {
        let mode = if access.kind == AccessKind::Read {
            "reading"
        } else {
            "writing"
        };
        format!("for {mode} at {}", access_location(access))
    };
    let mut needs = Vec::from_iter((holding.kind != AccessKind::Read).then(|| need(holding)));
    needs.push(need(other));
    needs.dedup();
    let (there, needs) = (access_location(holding), needs.join(", and "));
    untested_advice(format!(
        "the access at {there} holds {name} only for reading; hold it {needs}"
    ))
}

/// The function that holds the lock from its acquisition (the stack `taken`) until the access, if it is in the same file as the access.
/// Otherwise callers outside that file decide how long the lock is held, as for a transaction, and a further use of the lock may block for
/// that long.
fn lock_holder_in_same_file<'a>(holding: &Access, taken: &'a [Frame]) -> Option<&'a Frame> {
    let frames = holding.user_frames();
    let mut locking = taken.iter().filter(|frame| is_statement(frame));
    let keeper = locking.find(|caller| frames.iter().any(|frame| frame.function == caller.function));
    keeper.filter(|keeper| frames.first().is_some_and(|at| keeper.file == at.file))
}

fn lockset_mismatch_hint(locked: &Access, other: &Access) -> Option<FixHint> {
    let (lock, there, here) = (locked.locks.last()?, access_location(locked), access_location(other));
    if let Some(common) = locked.locks.iter().find(|lock| is_lock_held(other, lock)) {
        let is_faulty = common.shared && locked.kind != AccessKind::Read;
        let advice = || {
            format!(
                "the write at {there} holds {}; lock it for writing",
                words::lock(common)
            )
        };
        return is_faulty.then(advice).map(untested_advice);
    }
    let name = |lock: &Lock| format!("{} {}", lock.kind, lock.name);
    Some(observation_hint(match other.locks.last() {
        Some(another) => format!(
            "the accesses hold different locks, {} and {}",
            name(lock),
            name(another)
        ),
        None => format!(
            "the access at {there} holds {}, and the one at {here} holds {}",
            name(lock),
            other.words_for_no_lock()
        ),
    }))
}
