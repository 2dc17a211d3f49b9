//! What the interceptors tell the detector. Called by the token holder, after the effect took place
//! unless a function says otherwise; cheap when the mode does not need it.
//!
//! Run 1 keeps the hybrid clock and the running context, run 2 both clocks, confirmation the full clock;
//! mere scheduling keeps nothing but the generations of objects.

use crate::base::frames;
use crate::base::frames::Frame;
use crate::base::held::Held;
use crate::detect::check::{self, Use};
use crate::detect::{functions, granules, lock_order, range, repeated_loads, shadow, statements, unseen, weak};
use crate::direct::{event_trace, meeting, quarantine, targets, unordered};
use crate::memory;
use crate::memory::objects::Objects;
use crate::memory::{heap, stack};
use crate::sched::token;
use crate::site;
use crate::site::Site;
use alloc::vec::Vec;
use deadheat_detect::{AtomicEvent, AtomicKind, HappensBefore, Keep, LockId};
use deadheat_model::{LockMode, MemoryOrder, ObjectId, ObjectKind, SiteKind, ThreadId};
use deadheat_wire::plan::{Mode, Plan};
use deadheat_wire::record::{self, Notice, Record};

/// What this run is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Schedule,
    Granules,
    Statements,
    Confirm,
    Functions,
}

/// Slots of the cache of lock numbers.
const CACHE: usize = 1024;

struct Observer {
    purpose: Purpose,
    clocks: Option<HappensBefore>,
    objects: Objects,
    /// Lock numbers by (kind, address).
    cache: [(ObjectKind, u64, LockId); CACHE],
    back_edges: i64,
    running: ThreadId,
    /// Unordered pairs of target accesses are looked for.
    unordered: bool,
    /// Threads that were created and not joined yet.
    unjoined: u32,
}

static OBSERVER: Held<Observer> = Held::new(Observer {
    purpose: Purpose::Schedule,
    clocks: None,
    objects: Objects::new(),
    cache: [(ObjectKind::Mutex, 0, LockId(0)); CACHE],
    back_edges: i64::MAX,
    running: ThreadId::MAIN,
    unordered: false,
    unjoined: 0,
});

/// The clocks, if this run keeps any.
#[inline(always)]
pub fn clocks() -> Option<&'static mut HappensBefore> {
    OBSERVER.get().clocks.as_mut()
}

/// The plan is known; called once, single-threaded, before any other function here.
pub fn start(plan: &'static Plan) {
    let observer = OBSERVER.get();
    observer.back_edges = if plan.back_edges == 0 {
        i64::MAX
    } else {
        plan.back_edges.into()
    };
    range::start();
    stack::start();
    memory::thread_started(ThreadId::MAIN);
    meeting::start(plan.stop_at);
    if plan.trace {
        event_trace::start();
    }
    if plan.extension.reuses_blocks {
        crate::direct::reuse::start();
    }
    let least = if weak::is_planned() { Keep::Both } else { Keep::Hybrid };
    match &plan.mode {
        Mode::Schedule => {}
        Mode::Granules { per_signature } | Mode::ReadsFromGranules { per_signature } => {
            begin_detection(observer, Purpose::Granules, least);
            lock_order::start();
            granules::start(*per_signature);
        }
        Mode::Statements { .. } if plan.extension.second.keeps_freed_blocks => {
            begin_detection(observer, Purpose::Statements, least);
            statements::start(&[]);
            quarantine::start(plan);
            crate::direct::freed_accesses::start();
        }
        Mode::Statements { .. } | Mode::ReadsFromStatements { .. } | Mode::SampledStatements { .. } => {
            begin_detection(observer, Purpose::Statements, Keep::Both);
            statements::start(&[]);
            match plan.extension.second.is_observed {
                true => crate::detect::single_run::start(),
                false => crate::detect::hand_offs::start(),
            }
        }
        Mode::Functions => {
            observer.purpose = Purpose::Functions;
            observer.clocks = Some(HappensBefore::new(Keep::Hybrid));
            functions::start();
        }
        Mode::Confirm(targets) => {
            observer.purpose = Purpose::Confirm;
            if !plan.extension.reuses_blocks {
                quarantine::start(plan);
            }
            if targets.lock_order {
                lock_order::start();
            }
            if !targets.cycle.is_empty() {
                lock_order::direct(&targets.cycle);
            }
            // Without pairs to look for the clocks tell only what is held.
            let keep = if targets.unordered { Keep::Full } else { least };
            observer.clocks = Some(HappensBefore::new(keep));
            observer.unordered = targets.unordered;
            if targets.unordered {
                unordered::start();
            }
        }
    }
    if plan.mode.follows_reads() {
        crate::detect::reads_from::start();
    }
    site::register_executable();
    crate::site::call_sites::start();
    site::set_budget(observer.back_edges);
    site::attach_all();
}

/// The start-up is over ([`crate::process::start_up`]): sets up what `start_up_plan` leaves out of the mode.
pub fn start_up_ended(plan: &'static Plan) {
    plan.extension.weak.iter().for_each(weak::start);
    match &plan.mode {
        Mode::Statements { granules, lock_words }
        | Mode::ReadsFromStatements { granules, lock_words }
        | Mode::SampledStatements {
            granules, lock_words, ..
        } => {
            if let Some(clocks) = clocks() {
                clocks.know_lock_words(lock_words);
            }
            statements::start(granules);
            if let Mode::SampledStatements { accesses, .. } = plan.mode {
                statements::stop_after(accesses);
            }
        }
        Mode::Confirm(targets) => targets::start(&targets.stop),
        _ => {}
    }
}

fn begin_detection(observer: &mut Observer, purpose: Purpose, keep: Keep) {
    if let Err(why) = shadow::start() {
        crate::os::ending::refuse(&why);
    }
    crate::detect::coverage::require(OBSERVER.as_ptr() as u64, "the program's static data");
    crate::detect::coverage::require(frames::frame_pointer(), "the main thread's stack");
    shadow::enter_thread();
    observer.purpose = purpose;
    observer.clocks = Some(HappensBefore::new(keep));
    check::start(if purpose == Purpose::Granules {
        Use::Granules
    } else {
        Use::Statements
    });
}

/// The run ends: results are recorded now. Called once, by the holder, also from a crash.
pub fn finish() {
    unseen::suspend();
    match OBSERVER.get().purpose {
        Purpose::Schedule => {}
        Purpose::Granules => granules::finish(),
        Purpose::Statements => statements::finish(),
        Purpose::Confirm => meeting::finish(),
        Purpose::Functions => functions::finish(),
    }
    weak::finish();
    lock_order::finish();
    crate::detect::misuse::finish();
    crate::detect::annotations::finish();
    event_trace::finish();
    let cuts = [
        ("heap blocks not kept", heap::dropped()),
        ("target accesses not kept", unordered::dropped()),
        ("uses of freed blocks not recorded", quarantine::cut()),
    ];
    for (what, count) in cuts {
        if count > 0 {
            crate::base::report::write(&Record::Notice(Notice::Cut {
                what: what.into(),
                count,
            }));
        }
    }
    if OBSERVER.get().purpose != Purpose::Schedule && crate::hooks::intercept::passes_allocations() {
        crate::base::report::write(&Record::Notice(Notice::Text(
            "the program has its own `malloc`, so use after free and double free are not seen in its blocks".into(),
        )));
    }
    if let Some(clocks) = clocks() {
        let mut words = clocks.lock_words();
        // These runs only tell a report which locks were held; no detection learns from them.
        if OBSERVER.get().purpose == Purpose::Confirm {
            words.extend(clocks.words_used_once());
        }
        crate::base::report::write(&Record::LockWords(words));
        let count = clocks.atomics_cut() + clocks.contexts().cut;
        if count > 0 {
            crate::base::report::write(&Record::Notice(Notice::Cut {
                what: "moments told apart".into(),
                count,
            }));
        }
    }
}

/// In the child of a fork: only `t` lives on.
pub fn forked(t: ThreadId) {
    OBSERVER.get().unjoined = 0;
    unordered::forked(t);
    crate::detect::single_run::forked();
    crate::detect::hazards::forked();
    refresh(t);
}

/// `parent` has created `child`.
pub fn thread_created(parent: ThreadId, child: ThreadId) {
    meeting::event(parent);
    OBSERVER.get().unjoined += 1;
    if let Some(clocks) = clocks() {
        granules::not_alone();
        clocks.created(parent, child);
        refresh(parent);
    }
    unseen::thread_created(parent);
}

/// `t` starts to run user code. Called on that thread.
pub fn thread_started(t: ThreadId) {
    if OBSERVER.get().purpose != Purpose::Schedule {
        if check::purpose() != Use::Nothing {
            crate::detect::coverage::require(frames::frame_pointer(), "a thread's stack");
            shadow::enter_thread();
        }
        memory::thread_started(t);
    }
    switched(t);
}

/// `t` ran its last user code.
pub fn thread_ended(t: ThreadId) {
    meeting::event(t);
    memory::thread_ended(t);
    functions::thread_ended(t);
    if let Some(clocks) = clocks() {
        clocks.ended(t);
    }
}

/// `t` has joined `child`.
pub fn thread_joined(t: ThreadId, child: ThreadId) {
    let observer = OBSERVER.get();
    observer.unjoined = observer.unjoined.saturating_sub(1);
    if let Some(clocks) = clocks() {
        clocks.joined(t, child);
        match observer.purpose {
            Purpose::Granules if observer.unjoined == 0 => granules::alone_again(),
            Purpose::Functions if observer.unjoined == 0 => site::reached::alone_again(),
            _ => {}
        }
        refresh(t);
    }
}

/// `t` asks `other` to end. Its cleanup handlers know what was done before; when they begin cannot be told where it may
/// be cancelled at any time, so all that it does from now on counts as done after.
pub fn cancelled(t: ThreadId, other: ThreadId) {
    if let Some(clocks) = clocks() {
        let edge = key(ObjectKind::Thread, u64::from(other.0));
        clocks.release_edge(t, edge);
        clocks.acquire_edge(other, edge);
        refresh(t);
    }
}

fn cache_slot(addr: u64) -> usize {
    (addr >> 3 ^ addr >> 13) as usize & (CACHE - 1)
}

fn lock_id(clocks: &mut HappensBefore, kind: ObjectKind, addr: u64) -> LockId {
    let observer = OBSERVER.get();
    let slot = &mut observer.cache[cache_slot(addr)];
    if (slot.0, slot.1) == (kind, addr) {
        return slot.2;
    }
    let id = clocks.lock(kind, observer.objects.at(addr));
    *slot = (kind, addr, id);
    id
}

/// `t` took the lock at `addr`.
pub fn acquired(t: ThreadId, kind: ObjectKind, addr: u64, mode: LockMode) {
    if let Some(clocks) = clocks() {
        meeting::event(t);
        let lock = lock_id(clocks, kind, addr);
        clocks.acquired(t, lock, mode);
        refresh(t);
    }
}

/// `t` is about to give the lock at `addr` back.
pub fn released(t: ThreadId, kind: ObjectKind, addr: u64, mode: LockMode) {
    if let Some(clocks) = clocks() {
        meeting::event(t);
        let lock = lock_id(clocks, kind, addr);
        clocks.released(t, lock, mode);
        refresh(t);
    }
}

/// An edge's key; kinds share addresses.
fn key(kind: ObjectKind, addr: u64) -> u64 {
    addr ^ (kind as u64) << 56
}

/// What `t` did so far happens before whoever acquires this edge later.
pub fn release_edge(t: ThreadId, kind: ObjectKind, addr: u64) {
    if let Some(clocks) = clocks() {
        meeting::event(t);
        clocks.release_edge(t, key(kind, addr));
        refresh(t);
    }
}

/// All that released this edge before happens before what `t` does next.
pub fn acquire_edge(t: ThreadId, kind: ObjectKind, addr: u64) {
    if let Some(clocks) = clocks() {
        clocks.acquire_edge(t, key(kind, addr));
        refresh(t);
    }
}

/// Whether edges by their keys are of use in this run: there are clocks, and no pairs are looked for that nothing
/// orders (see [`told`]).
pub fn follows_edges() -> bool {
    clocks().is_some() && !looks_for_unordered()
}

/// `t` was told something by the kernel. Who had a part in it cannot be told (another descriptor's other end, another
/// process, a client), so where pairs are looked for that nothing orders it may have been anybody; else it was whoever
/// released this edge, if there is one.
pub fn told(t: ThreadId, kind: ObjectKind, edge: Option<u64>) {
    weak::barrier();
    if looks_for_unordered() {
        if let Some(clocks) = clocks() {
            clocks.acquire_all(t);
        }
    } else if let Some(edge) = edge {
        acquire_edge(t, kind, edge);
    }
}

/// All that any thread did so far happens before what `t` does next.
pub fn acquire_all(t: ThreadId) {
    if let Some(clocks) = clocks() {
        clocks.acquire_all(t);
        refresh(t);
    }
}

/// After an event on behalf of another thread, accesses are the running thread's again.
pub fn resume_running() {
    refresh(OBSERVER.get().running);
}

/// Synchronisation objects within `addr..addr + len` are gone.
pub fn destroyed(addr: u64, len: u64) {
    gone(addr, len, false);
}

/// The same; `freed` tells that the running thread frees the memory.
fn gone(addr: u64, len: u64, freed: bool) {
    const KINDS: [ObjectKind; 9] = [
        ObjectKind::Mutex,
        ObjectKind::RwLock,
        ObjectKind::SpinLock,
        ObjectKind::Condition,
        ObjectKind::Barrier,
        ObjectKind::Semaphore,
        ObjectKind::Once,
        ObjectKind::Futex,
        ObjectKind::Stream,
    ];
    let mut held = Vec::new();
    let observer = OBSERVER.get();
    let (clocks, cache) = (&mut observer.clocks, &mut observer.cache);
    observer.objects.destroyed(addr, len, |object| {
        if freed && crate::detect::misuse::may_be_held(object.address, addr + len) {
            held.push(object);
        }
        if let Some(clocks) = clocks {
            for kind in KINDS {
                clocks.lock_destroyed(kind, object);
                clocks.edge_forgotten(key(kind, object.address));
            }
        }
        crate::detect::journal::forget(object.address);
        crate::sched::token::forget_passed(object.address);
        crate::detect::successions::forget(object.address);
        let slot = &mut cache[cache_slot(object.address)];
        if slot.1 == object.address {
            slot.1 = 0;
        }
    });
    crate::detect::misuse::frees(held);
    crate::detect::annotations::forgotten(addr, len);
    if freed {
        crate::sched::tasks::forget(addr, len);
    }
}

/// `to` holds the token now.
pub fn switched(to: ThreadId) {
    refill();
    unseen::switched(core::mem::replace(&mut OBSERVER.get().running, to), to);
    functions::switched(to);
    refresh(to);
}

/// Whether pairs are looked for that nothing orders.
pub fn looks_for_unordered() -> bool {
    OBSERVER.get().unordered
}

/// The detector's number of the mutex at an address.
pub fn mutex(addr: u64) -> LockId {
    clocks().map_or(LockId(0), |clocks| lock_id(clocks, ObjectKind::Mutex, addr))
}

/// Whether the clocks follow the order that locks make.
pub fn has_lock_edges() -> bool {
    clocks().is_some_and(|clocks| clocks.keeps_full())
}

/// `t` takes this free lock, which it does not hold, and gives it back.
#[inline(always)]
pub fn passed_through(t: ThreadId, lock: LockId) {
    // Without lock edges a pair leaves things as they were.
    if let Some(clocks) = clocks() {
        clocks.passed_through(t, lock);
    }
}

/// What [`acquired`] and [`released`] tell the clocks, the running context apart.
pub fn took(t: ThreadId, kind: ObjectKind, addr: u64) {
    if let Some(clocks) = clocks() {
        let lock = lock_id(clocks, kind, addr);
        clocks.acquired(t, lock, LockMode::Write);
    }
}

/// See [`took`].
pub fn gave(t: ThreadId, kind: ObjectKind, addr: u64) {
    if let Some(clocks) = clocks() {
        let lock = lock_id(clocks, kind, addr);
        clocks.released(t, lock, LockMode::Write);
    }
}

/// Back edges counted so far.
pub fn back_edges() -> u64 {
    refill();
    site::back_edges()
}

/// Accesses at target sites so far.
pub fn target_hits() -> u64 {
    targets::hits()
}

/// Gives the running thread its back edges; those used are of the thread that ran.
pub fn refill() {
    let observer = OBSERVER.get();
    let used = site::set_budget(observer.back_edges);
    token::spent(observer.running, used, observer.back_edges);
}

/// Back edges of a whole turn.
pub fn turn() -> i64 {
    OBSERVER.get().back_edges
}

/// The running thread's moment changed.
#[inline]
fn refresh(t: ThreadId) {
    match OBSERVER.get().purpose {
        Purpose::Granules => granules::refresh(t),
        Purpose::Statements => {
            crate::detect::hand_offs::update(t);
            statements::refresh();
        }
        Purpose::Functions => functions::changed(),
        Purpose::Schedule | Purpose::Confirm => {}
    }
}

/// The program got a heap block at a call from this frame. What is forgotten is all that a free of it claims, the
/// rounding included.
pub fn allocated(t: ThreadId, at: Frame, ptr: u64, size: u64) {
    crate::base::work::allocation(size);
    allocated_within(t, at, ptr, size, || size.max(heap::usable(ptr)));
}

/// The same for any allocator. `whole` gives the size with the rounding.
#[inline]
pub fn allocated_within(t: ThreadId, at: Frame, ptr: u64, size: u64, whole: impl Fn() -> u64) {
    repeated_loads::end();
    match OBSERVER.get().purpose {
        Purpose::Schedule | Purpose::Functions => {}
        Purpose::Granules => {
            crate::detect::coverage::require(ptr, "a heap block");
            crate::detect::double_free::allocated(ptr);
            shadow::clear(ptr, whole());
        }
        Purpose::Statements => statements::allocated(t, at, ptr, size, whole()),
        Purpose::Confirm => {
            if OBSERVER.get().unordered {
                unordered::forget(ptr, whole());
            }
            heap::allocated(t, at, ptr, size);
        }
    }
}

/// The program is about to give a heap block back at a call from this frame; returns its usable bytes.
pub fn before_free(t: ThreadId, at: Frame, ptr: u64) -> u64 {
    leaves(t, at, ptr, true)
}

/// The program is about to have a heap block's contents moved; see [`before_free`].
pub fn before_move(t: ThreadId, at: Frame, ptr: u64) -> u64 {
    leaves(t, at, ptr, false)
}

fn leaves(t: ThreadId, at: Frame, ptr: u64, freed: bool) -> u64 {
    if OBSERVER.get().purpose == Purpose::Granules {
        crate::detect::double_free::freed(ptr);
    }
    let len = heap::usable(ptr);
    gone(ptr, len, freed);
    if let Some(clocks) = clocks() {
        clocks.forgotten(ptr, len);
    }
    heap::freed(t, quarantine::stack_of(at), ptr);
    len
}

/// Memory was mapped.
pub fn mapped(addr: u64, len: u64) {
    forget(addr, len);
}

/// Memory was unmapped.
pub fn unmapped(addr: u64, len: u64) {
    destroyed(addr, len);
    if let Some(clocks) = clocks() {
        clocks.forgotten(addr, len);
    }
    forget(addr, len);
}

/// The memory is another object's from now on: its accesses are forgotten.
pub fn forget(addr: u64, len: u64) {
    match OBSERVER.get().purpose {
        Purpose::Schedule | Purpose::Functions => {}
        Purpose::Granules => shadow::clear(addr, len),
        Purpose::Statements => statements::forget(addr, len),
        Purpose::Confirm => unordered::forget(addr, len),
    }
}

/// The object at an address in its present generation.
pub fn object(addr: u64) -> ObjectId {
    OBSERVER.get().objects.at(addr)
}

/// A stand-alone fence.
pub fn fence(t: ThreadId, order: MemoryOrder) {
    // With volatile accesses it takes the place of an atomic operation, so it takes as long. A compiler barrier takes no time.
    if order != MemoryOrder::Relaxed {
        crate::os::clock::tick();
    }
    unlisted_fence(t, weak::fence(t, order));
}

/// A fence that is no statement of the program.
pub fn unlisted_fence(t: ThreadId, order: MemoryOrder) {
    if let Some(clocks) = clocks() {
        clocks.fence(t, order);
        refresh(t);
    }
}

/// An atomic operation is made now (a compare-exchange: was made just before). `before` is the value
/// that it finds.
pub fn atomic(t: ThreadId, site: &Site, address: u64, len: u64, before: u64, success: bool) {
    let changes = clocks().map_or(0, |clocks| clocks.changes());
    unseen::before_access(t);
    let Some(clocks) = clocks() else { return };
    if site.flags & deadheat_wire::object::FLAG_ASSEMBLY != 0 {
        crate::detect::machine_access::by_assembly(address, len);
    }
    let kind = match site.kind {
        SiteKind::AtomicLoad => AtomicKind::Load,
        SiteKind::AtomicStore => AtomicKind::Store,
        SiteKind::AtomicCompareExchange => AtomicKind::CompareExchange {
            success,
            failure: site.failure_order,
        },
        _ => AtomicKind::Update,
    };
    let before = (len <= 8).then_some(before);
    let mut event = AtomicEvent {
        address,
        size: len as u32,
        kind,
        order: site.order,
        before,
    };
    if OBSERVER.get().purpose == Purpose::Functions {
        clocks.atomic_waited(t, event, targets::waited(t));
        return functions::changed();
    }
    let is_fence = weak::before(clocks, t, site, &mut event);
    let context = clocks.atomic_begin(t, &event);
    match OBSERVER.get().purpose {
        Purpose::Granules => granules::atomic(context, &event, u64::from(site.id.index)),
        Purpose::Statements => statements::atomic(t, context, site, &event),
        Purpose::Confirm if site.target => targets::made(t, site, success),
        Purpose::Schedule | Purpose::Functions | Purpose::Confirm => {}
    }
    // The access itself lies between what the operation acquires and what it gives.
    if let Some(clocks) = crate::detect::observe::clocks() {
        clocks.atomic_end(t, &event);
        if is_fence {
            clocks.fence(t, MemoryOrder::SequentiallyConsistent);
        }
        if clocks.changes() != changes {
            refresh(t);
        }
    }
}

/// A library call of `t` stores with release order into a word that instrumented code loads inline (the
/// fast path of a C++ guard).
pub fn library_store(t: ThreadId, address: u64, size: u32) {
    if let Some(clocks) = clocks() {
        let order = MemoryOrder::Release;
        let event = AtomicEvent {
            address,
            size,
            kind: AtomicKind::Store,
            order,
            before: None,
        };
        clocks.atomic_begin(t, &event);
        clocks.atomic_end(t, &event);
        refresh(t);
    }
}

/// A library or system call of `t` reads a word with acquire order that instrumented code stores into inline.
pub fn library_load(t: ThreadId, address: u64, size: u32) {
    acquire_load(t, address, size, None);
}

/// The kernel has read this value from a futex word for `t`. Without the value, a word would no longer count as a lock.
pub fn futex_load(t: ThreadId, address: u64, value: u32) {
    acquire_load(t, address, 4, Some(value.into()));
}

fn acquire_load(t: ThreadId, address: u64, size: u32, before: Option<u64>) {
    if let Some(clocks) = clocks() {
        let event = AtomicEvent {
            address,
            size,
            kind: AtomicKind::Load,
            order: MemoryOrder::Acquire,
            before,
        };
        clocks.atomic_begin(t, &event);
        clocks.atomic_end(t, &event);
        refresh(t);
    }
}

/// The locks that a thread holds.
pub fn held(t: ThreadId) -> Vec<record::Held> {
    let Some(clocks) = clocks() else { return Vec::new() };
    clocks
        .held(t)
        .iter()
        .filter_map(|h| {
            let (kind, object) = clocks.lock_object(h.lock)?;
            Some(record::Held {
                kind,
                object,
                mode: h.mode,
            })
        })
        .collect()
}
