//! Phase 1, run 1: which granules have a suspicious pair.
//!
//! A granule's state is its cell {last write, last access} and, rarely, a set of older contexts that the
//! cell's do not stand for. The next state is a function of the present one, the running context and the
//! kind of access; the detector computes it, and what flagged nothing is remembered per context ([`memo`]).
//! Until the first thread is created nothing is checked: creation orders all of it before everything else. Nor is it
//! while every thread that was created has been joined: what they did is ordered before what comes, so it is forgotten.
//! The thread in which Rust's harness runs a test counts as the main thread.

use crate::base::held::{Held, RefMut, Shared};
use crate::detect::memo::{self, Step};
use crate::detect::shadow::{self, HAS_SETS, IS_UNIFORM, cell, set, side};
use crate::detect::view::{self, VIEW};
use crate::detect::{annotations, check, clocks, reads_from, set_lines};
use core::cell::Cell;
use deadheat_detect::{AtomicEvent, Covered, Flags, Granules, HappensBefore, Lockset};
use deadheat_model::ThreadId;
use deadheat_wire::record::{self, Record};

/// What a step came to.
#[derive(Clone, Copy)]
enum Verdict {
    Clean,
    /// Suspicious, and the granule is flagged now.
    Flagged,
    /// Suspicious, and the granule was flagged before.
    Known,
    /// Suspicious, but the signature had its share.
    Cut,
    /// Suspicious, but the thread ignores such accesses. The cell is unchanged, so that a later access is still checked.
    Ignored,
}

/// (cell, set, context, version, whether it writes, site)
type Key = (u64, u32, u32, u32, bool, u64);

/// A suspicious step that was cut so often in a row that it is made without asking.
#[derive(Clone, Copy)]
struct Refused {
    key: Key,
    next: u64,
    next_set: u32,
    count: u32,
}

/// Cuts in a row of one step after which the detector is no longer asked.
const REFUSALS: u32 = 16;
/// A statement that was asked for so often in a row and flagged nothing new is asked for once per step: what the
/// share of a signature leaves to chance is flagged by then. A signature that has not had its first flags takes one
/// at that, and the statement is asked for as before; if the granule asked for is flagged already, run 2 sees the
/// pair there.
const EXHAUSTED: u32 = 1024;
/// Statements whose asking is counted at once.
const ASKED: usize = 4096;
/// Such steps known at once.
const REFUSED: usize = 1024;

struct Run {
    detector: Held<Option<Granules>>,
    refused: Held<[Refused; REFUSED]>,
    /// Whether any of those is in use.
    has_refused: Cell<bool>,
    /// Statements by [`memo::statement`], and how often in a row they were asked for and flagged nothing.
    asked: Held<[(u64, u32); ASKED]>,
    /// Suspicious steps made without asking.
    cut: Cell<u64>,
    /// Version of the running thread's clock.
    version: Cell<u32>,
    is_collection_due: Cell<bool>,
    /// Whether all other threads that ever ran have been joined.
    alone: Cell<bool>,
    /// The thread that runs the test while the main thread waits.
    harness: Cell<Option<ThreadId>>,
    outside: Cell<u64>,
    atomic_conflicts: Cell<u64>,
}

static RUN: Shared<Run> = Shared(Run {
    detector: Held::new(None),
    refused: Held::new(
        [Refused {
            key: (0, 0, 0, 0, false, 0),
            next: 0,
            next_set: 0,
            count: 0,
        }; REFUSED],
    ),
    has_refused: Cell::new(false),
    asked: Held::new([(0, 0); ASKED]),
    cut: Cell::new(0),
    version: Cell::new(0),
    is_collection_due: Cell::new(false),
    alone: Cell::new(true),
    harness: Cell::new(None),
    outside: Cell::new(0),
    atomic_conflicts: Cell::new(0),
});

/// Starts run 1; at most so many granules are flagged per signature (0: no limit).
pub fn start(per_signature: u32) {
    *RUN.detector.borrow_mut() = Some(Granules::new(per_signature));
    if let Some(clocks) = &mut clocks::clocks() {
        view::start(clocks);
    }
}

/// A further thread exists from now on.
pub fn thread_created(thread: ThreadId) {
    let has_harness = crate::base::settings::plan().is_some_and(|plan| plan.extension.third.has_harness_thread);
    match has_harness && thread == ThreadId(1) {
        true => RUN.harness.set(Some(thread)),
        false => RUN.alone.set(false),
    }
}

/// `joiner` has joined a thread, which leaves this many that are not joined.
pub fn thread_joined(joiner: ThreadId, unjoined: u32) {
    if unjoined <= u32::from(RUN.harness.get() == Some(joiner)) {
        RUN.alone.set(true);
        check::set_context(0);
        shadow::clear_all();
    }
}

/// The thread that has forked is the main thread of the child.
pub fn forked() {
    RUN.harness.set(None);
}

/// So many accesses had no shadow.
#[cold]
pub fn outside(accesses: u64) {
    RUN.outside.update(|old| old + accesses);
}

/// The running thread's moment changed: its context goes into the modules' words.
#[inline(always)]
pub fn refresh(clocks: &mut HappensBefore, thread: ThreadId) {
    enter_context(clocks, thread);
    // Only a synchronisation ends a period of repeated writes, which remembers sets.
    if RUN.is_collection_due.get() {
        collect_sets();
    }
}

#[inline(always)]
fn enter_context(clocks: &mut HappensBefore, thread: ThreadId) {
    let run = &*RUN;
    if run.alone.get() {
        return;
    }
    view::report_writes(clocks);
    let (context, version) = (clocks.context(thread, false), clocks.version(thread));
    VIEW.before_turn.set(clocks.contexts().before_turn());
    if version != run.version.replace(version) {
        view::set_thread(clocks, thread);
    } else if context == check::context() {
        return;
    }
    VIEW.lockset.set(clocks.lockset(thread));
    memo::enter(context, version);
    check::set_context(context);
}

#[cold]
fn collect_sets() {
    let run = &*RUN;
    if let Some(mut detector) = run.detector.some_mut() {
        set_lines::collect(detector.sets());
    }
    memo::forget();
    run.has_refused.set(false);
    run.refused.borrow_mut().iter_mut().for_each(|refused| refused.count = 0);
    run.is_collection_due.set(false);
}

/// The running thread accesses bytes whose cell does not hold its context.
pub fn access(address: u64, len: u64, write: bool, site: u64) {
    let context = check::context();
    if context == 0 {
        return;
    }
    let mut at = address & !7;
    while at < address + len {
        granule(at, write, site);
        at += 8;
    }
}

/// The running thread accesses a granule that has a shadow.
#[inline(never)]
pub fn granule(at: u64, write: bool, site: u64) {
    let (run, Some(clocks)) = (&*RUN, &mut clocks::clocks()) else { return };
    // SAFETY: the granule has a shadow.
    unsafe {
        if *side(at) & IS_UNIFORM != 0 {
            shadow::expand(at);
        }
        let found = *cell(at);
        if (if write { found as u32 } else { (found >> 32) as u32 }) == check::context() {
            return;
        }
        take_read_edge(clocks, at, found, write.then_some(site));
        let (context, had) = (check::context(), set_of(at));
        let key = (found, had, context, run.version.get(), write, site);
        if run.has_refused.get() && is_refused(at, key) {
            return;
        }
        let Some(detector) = &mut run.detector.some_mut() else { return };
        match step(detector, clocks, at, context, write, site, memo::covered()) {
            (step, Verdict::Clean) => memo::learn(write, step),
            (step, verdict) => count_asking(key, step, verdict),
        }
    }
}

/// # Safety
/// The granule has a shadow.
#[inline(always)]
pub unsafe fn set_of(at: u64) -> u32 {
    // SAFETY: as our caller.
    unsafe { if *side(at) & HAS_SETS != 0 { *set(at) } else { 0 } }
}

/// Makes the step without asking, if it was refused a flag often.
///
/// # Safety
/// The granule has a shadow, and the state of the key.
#[inline(never)]
unsafe fn is_refused(at: u64, key: Key) -> bool {
    let (cell, set, _, _, write, site) = key;
    let Refused { key: known, next, next_set, count } = RUN.refused.borrow()[refused_slot(cell, site)];
    if known != key || count < REFUSALS || Flags::samples(at) {
        return false;
    }
    memo::refuse(site, write, &Step { cell, next, set, next_set, moment: 0 });
    RUN.cut.update(|old| old + 1);
    // SAFETY: as our caller.
    unsafe { put(at, next, set, next_set) };
    true
}

#[inline(never)]
fn count_asking(key: Key, Step { next, next_set, .. }: Step, verdict: Verdict) {
    let (found, _, _, _, write, site) = key;
    let refused = &mut RUN.refused.borrow_mut()[refused_slot(found, site)];
    match verdict {
        Verdict::Clean | Verdict::Ignored => {}
        Verdict::Flagged => (*asked(site, write), refused.count) = (0, 0),
        Verdict::Known if *asked(site, write) < EXHAUSTED => {
            *asked(site, write) += 1;
            refused.count = 0;
        }
        Verdict::Known | Verdict::Cut => {
            let mut asked = asked(site, write);
            let late = *asked >= EXHAUSTED;
            *asked = asked.saturating_add(1);
            RUN.has_refused.set(true);
            let count = if refused.key == key { refused.count + 1 } else { 1 };
            *refused = Refused {
                key,
                next,
                next_set,
                count: if late { REFUSALS } else { count },
            };
        }
    }
}

/// How often in a row the statement was asked for and flagged nothing.
fn asked(site: u64, write: bool) -> RefMut<'static, u32> {
    let statement = memo::statement(site, write);
    RUN.asked.borrow_mut().map(|all| {
        let asked = &mut all[(statement.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 52) as usize % ASKED];
        if asked.0 != statement {
            *asked = (statement, 0);
        }
        &mut asked.1
    })
}

/// Takes the reads-from edge of an access that finds this cell; see [`reads_from::accessed`].
#[inline(always)]
fn take_read_edge(clocks: &mut HappensBefore, at: u64, cell: u64, store: Option<u64>) {
    let thread = ThreadId(VIEW.thread.get());
    if clocks.may_read_from(thread, cell as u32) && reads_from::accessed(clocks, at, thread, cell as u32, store) {
        refresh_after_edge(clocks, thread);
    }
}

#[inline(never)]
fn refresh_after_edge(clocks: &mut HappensBefore, thread: ThreadId) {
    enter_context(clocks, thread);
}

fn refused_slot(cell: u64, site: u64) -> usize {
    ((cell ^ site).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 54) as usize % REFUSED
}

/// Gives the granule its next state.
///
/// # Safety
/// The granule has a shadow with valid cells, and `had` is its set.
#[inline(always)]
pub unsafe fn put(at: u64, next: u64, had: u32, next_set: u32) {
    // SAFETY: as our caller.
    unsafe {
        *cell(at) = next;
        if next_set != had {
            if *side(at) & HAS_SETS == 0 {
                set_lines::add(at);
            }
            *set(at) = next_set;
        }
    }
}

/// Makes the granule's next step.
///
/// # Safety
/// The granule has a shadow with valid cells.
#[inline(always)]
#[allow(clippy::too_many_arguments)]
unsafe fn step(
    detector: &mut Granules,
    clocks: &mut HappensBefore,
    at: u64,
    context: u32,
    write: bool,
    site: u64,
    covered: Covered,
) -> (Step, Verdict) {
    // SAFETY: as our caller.
    unsafe {
        let found = *cell(at);
        let (w, r) = (found as u32, (found >> 32) as u32);
        let set = set_of(at);
        let next = detector.transition(clocks, context, w, r, set, write, covered);
        let step = Step {
            cell: found,
            next: u64::from(next.r) << 32 | u64::from(next.w),
            set,
            next_set: next.set,
            moment: 0,
        };
        if next.set != set {
            RUN.is_collection_due.set(detector.sets().is_collection_due());
        }
        let verdict = if next.suspicious { flag(detector, clocks, at, context, (write, site), &step) } else { Verdict::Clean };
        if !matches!(verdict, Verdict::Ignored) {
            put(at, step.next, set, next.set);
        }
        (step, verdict)
    }
}

/// Flags the granule of a suspicious step.
#[inline(never)]
fn flag(detector: &mut Granules, clocks: &mut HappensBefore, at: u64, context: u32, (write, site): (bool, u64), step: &Step) -> Verdict {
    if annotations::ignores(clocks.context_of(context).thread, write) {
        return Verdict::Ignored;
    }
    crate::detect::suspicions::note(at, site);
    if detector.flag(clocks, at, context, step.cell as u32, (step.cell >> 32) as u32, step.set, write, site) {
        record_flag(at);
        Verdict::Flagged
    } else if detector.flags().contains(at) {
        Verdict::Known
    } else {
        Verdict::Cut
    }
}

/// A limit may stop the run before [`finish`].
#[cold]
fn record_flag(granule: u64) {
    crate::base::report::write(&Record::Flagged(granule));
    crate::os::observations::note_time();
}

/// The next value of a uniform block's word, if it needs no set and flags nothing.
pub fn plain_successor(at: u64, word: u64, write: bool) -> Option<u64> {
    let clocks = &mut clocks::clocks()?;
    if !write {
        take_read_edge(clocks, at, word, None);
    }
    let mut detector = RUN.detector.some_mut()?;
    let (w, r) = (word as u32, (word >> 32) as u32);
    let next = detector.transition(clocks, check::context(), w, r, 0, write, Covered::Move);
    if next.suspicious || next.set != 0 {
        return None;
    }
    let to = u64::from(next.r) << 32 | u64::from(next.w);
    memo::learn(
        write,
        Step {
            cell: word,
            next: to,
            set: 0,
            next_set: 0,
            moment: 0,
        },
    );
    Some(to)
}

/// The running thread's atomic operation, in its context for atomics.
#[inline(always)]
pub fn atomic(clocks: &mut HappensBefore, context: u32, event: &AtomicEvent, site: u64) {
    if RUN.alone.get() {
        return;
    }
    let (at, write) = (event.address & !7, event.writes());
    if event.only_part().is_some() && let Some((found, set)) = shadow::state(at) {
        let (w, r) = (found as u32, (found >> 32) as u32);
        if w == context && r == context || !write && r == context && VIEW.lockset.get() == Lockset::EMPTY {
            return;
        }
        if Granules::repeats(clocks, context, w, r, set, write) {
            if write {
                clocks.wrote(context);
            }
            // SAFETY: the granule has a shadow.
            return unsafe { *cell(at) = u64::from(context) << 32 | u64::from(if write { context } else { w }) };
        }
    }
    atomic_parts(clocks, context, *event, site);
}

#[inline(never)]
fn atomic_parts(clocks: &mut HappensBefore, context: u32, event: AtomicEvent, site: u64) {
    for (at, _) in event.parts() {
        match shadow::covered(at, 8).is_empty() {
            true => outside(1),
            // SAFETY: the granule has a shadow.
            false => unsafe { atomic_granule(clocks, at, context, &event, site) },
        }
    }
}

/// # Safety
/// The granule has a shadow.
#[inline(always)]
unsafe fn atomic_granule(clocks: &mut HappensBefore, at: u64, context: u32, event: &AtomicEvent, site: u64) {
    // SAFETY: as our caller.
    unsafe {
        if *side(at) & IS_UNIFORM != 0 {
            shadow::expand(at);
        }
        let (found, write) = (*cell(at), event.writes());
        if event.reads() {
            take_read_edge(clocks, at, found, None);
        }
        if (if write { found as u32 } else { (found >> 32) as u32 }) != context
            && let Some(detector) = &mut RUN.detector.some_mut()
        {
            let (_, verdict) = step(detector, clocks, at, context, write, site, Covered::Move);
            RUN.atomic_conflicts.update(|old| old + u64::from(!matches!(verdict, Verdict::Clean)));
        }
    }
}

/// The atomic operations so far that were suspicious.
#[inline(always)]
pub fn atomic_conflicts() -> u64 {
    RUN.atomic_conflicts.get()
}

/// The run ends: records the flagged granules.
pub fn finish() {
    let run = &*RUN;
    let Some(detector) = &*run.detector.borrow() else {
        return;
    };
    let flags = detector.flags();
    crate::detect::suspicions::finish();
    let mut addresses = flags.granules();
    if !addresses.is_empty() {
        addresses.extend(reads_from::carriers());
        addresses.sort_unstable();
        addresses.dedup();
    }
    crate::base::report::write(&Record::Granules(record::Granules {
        addresses,
        cut: flags.cut() + run.cut.get() + memo::CUT.get(),
        outside: run.outside.get(),
        lock_words: clocks::clocks().map(|c| c.lock_words()).unwrap_or_default(),
    }));
}
