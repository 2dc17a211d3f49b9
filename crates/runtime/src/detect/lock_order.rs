//! Cycles of waiting: noted in phase 1, and the places of one in a run that is directed at it.
//!
//! In phase 1 the detector is told of every wait without a time limit, of locks taken and given back, of joins
//! and signals; at the end the cycles among them are recorded. In a directed run a thread that is about to wait at a
//! place of the cycle, holding what that place asks for, is told to the policy as such.
//!
//! A place is the return address of the call; where that lies in a library (`std::condition_variable::wait` and its
//! like), the address that its caller returns to tells calls apart.

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::base::{images, objects, settings};
use crate::detect::clocks;
use crate::memory::{stacks, unwind};
use crate::sched::stuck;
use crate::thread::{Thread, table};
use crate::thread::wait::{Wait, word};
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::Range;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_detect::{Cycles, Hold, LockOrder, Resource};
use deadheat_model::{CyclePart, LockMode, ObjectId, ObjectKind, Operation, ThreadId, Wanted};
use deadheat_wire::plan::{CyclePlace, Spot};
use deadheat_wire::record::{self, CycleLink, Notice, Record};
use hashbrown::HashMap;

/// Slots of the cache of places.
const CACHE: usize = 256;

struct State {
    /// Phase 1's events.
    order: Held<Option<LockOrder>>,
    /// The cycles among the waits that it has forgotten.
    past: Held<Option<Cycles>>,
    /// Places by (return address, frame pointer, stack pointer): the same three are the same stack.
    cache: Held<[((u64, u64, u64), u32); CACHE]>,
    /// What each place's number stands for: the stack's number, and the spot.
    places: Held<Vec<(u32, Spot)>>,
    /// The numbers of places, by the number of their stack.
    numbers: Held<HashMap<u32, u32, FixedState>>,
    /// The cycle that the run is directed at.
    cycle: Cell<&'static [CyclePlace]>,
    /// A bit for each of its places that a thread has come to.
    reached: Cell<u32>,
    /// Where the executable lies.
    executable: Held<Range<u64>>,
}

static STATE: Shared<State> = Shared(State {
    order: Held::new(None),
    past: Held::new(None),
    cache: Held::new([((0, 0, 0), 0); CACHE]),
    places: Held::new(Vec::new()),
    numbers: Held::new(HashMap::with_hasher(FixedState)),
    cycle: Cell::new(&[]),
    reached: Cell::new(0),
    executable: Held::new(0..0),
});

/// Phase 1 begins.
pub fn start() {
    *STATE.order.borrow_mut() = Some(LockOrder::new());
    locate();
}

/// The run is directed at this cycle.
pub fn direct(cycle: &'static [CyclePlace]) {
    STATE.cycle.set(cycle);
    locate();
}

fn locate() {
    *STATE.executable.borrow_mut() = images::extents().into_iter().next().unwrap_or(0..0);
}

/// The return address of the function that a thread left the program's code in.
fn caller(t: &Thread) -> u64 {
    unwind::up(t.frame.get(), false, t.stack.get()).map_or(0, |up| up.pc)
}

/// Where a thread left the program's code.
pub fn spot(t: &Thread) -> Spot {
    let call = t.frame.get().pc;
    let executable = &*STATE.executable.borrow();
    // Nobody asks where neither is going on.
    let inside = executable.is_empty() || executable.contains(&call);
    let caller = if inside { 0 } else { caller(t) };
    Spot { call, caller }
}

fn place(state: &State, t: &Thread) -> u32 {
    let key = (t.frame.get().pc, t.frame.get().frame, t.frame.get().stack);
    let slot = &mut state.cache.borrow_mut()[((key.0 ^ key.1 >> 4) as usize) % CACHE];
    if slot.0 != key || state.places.borrow().is_empty() {
        let stack = stacks::number(t.frame.get(), false, t.stack.get());
        let number = *state.numbers.borrow_mut().entry(stack).or_insert_with(|| {
            state.places.borrow_mut().push((stack, spot(t)));
            state.places.borrow().len() as u32 - 1
        });
        *slot = (key, number);
    }
    slot.1
}

/// Whether waits are noted.
pub fn notes() -> bool {
    STATE.order.borrow().is_some()
}

/// Whether the run is directed at a cycle.
pub fn directed() -> bool {
    !STATE.cycle.get().is_empty()
}

/// The number of the place with this frame if it was the last one of its slot.
#[inline(always)]
pub fn known(frame: &Frame) -> Option<u32> {
    let state = &*STATE;
    let key = (frame.pc, frame.frame, frame.stack);
    let slot = &state.cache.borrow()[((key.0 ^ key.1 >> 4) as usize) % CACHE];
    (slot.0 == key).then_some(slot.1)
}

/// Where that place is.
pub fn spot_of(place: u32) -> Spot {
    let place = STATE.places.borrow().get(place as usize).copied();
    place.map_or(Spot { call: 0, caller: 0 }, |place| place.1)
}

/// A thread passed a free mutex's lock at this place.
pub fn passed(thread: ThreadId, address: u64, place: u32) {
    if let Some(order) = &mut *STATE.order.borrow_mut() {
        let mutex = resource(ObjectKind::Mutex, address);
        order.waits(thread, mutex, LockMode::Write, place, None);
        order.took(thread, mutex, LockMode::Write, place);
    }
}

/// The same, and it gives the mutex back before it waits for anything else.
pub fn passed_through(thread: ThreadId, address: u64, place: u32) {
    if let Some(order) = &mut *STATE.order.borrow_mut() {
        order.passed_through(thread, resource(ObjectKind::Mutex, address), LockMode::Write, place);
    }
}

/// A thread would wait without a time limit for an object, or just did; `but` is a mutex that it gives back for it.
pub fn waits(t: &Thread, kind: ObjectKind, address: u64, mode: LockMode, but: Option<u64>) {
    let state = &*STATE;
    if state.order.borrow().is_none() {
        return;
    }
    let place = place(state, t);
    let but = but.map(|a| resource(ObjectKind::Mutex, a));
    if let Some(order) = &mut *state.order.borrow_mut() {
        order.waits(t.id, resource(kind, address), mode, place, but);
    }
}

/// A thread waits for another one's end.
pub fn waits_for_end(t: &Thread, child: ThreadId) {
    let state = &*STATE;
    if state.order.borrow().is_none() {
        return;
    }
    let place = place(state, t);
    if let Some(order) = &mut *state.order.borrow_mut() {
        order.waits(t.id, Resource::end_of(child), LockMode::Write, place, None);
    }
}

/// A thread took a lock.
pub fn took(t: &Thread, kind: ObjectKind, address: u64, mode: LockMode) {
    let state = &*STATE;
    if state.order.borrow().is_none() {
        return;
    }
    let place = place(state, t);
    if let Some(order) = &mut *state.order.borrow_mut() {
        order.took(t.id, resource(kind, address), mode, place);
    }
}

/// A thread gives a lock back.
pub fn gave(thread: ThreadId, kind: ObjectKind, address: u64) {
    if let Some(order) = &mut *STATE.order.borrow_mut() {
        order.gave(thread, resource(kind, address));
    }
}

/// A thread took a lock of a prebuilt library.
pub fn took_word(t: &Thread, address: u64) {
    if notes() {
        let place = place(&STATE, t);
        if let Some(order) = &mut *STATE.order.borrow_mut() {
            order.took_word(t.id, resource(ObjectKind::LockWord, address), place);
        }
    }
}

/// A thread no longer holds this word, whose memory may be another object's by now.
pub fn gave_word(thread: ThreadId, object: ObjectId) {
    if let Some(order) = &mut *STATE.order.borrow_mut() {
        order.gave(thread, Resource { kind: ObjectKind::LockWord, object });
    }
}

/// A thread signals or posts.
pub fn signals(t: &Thread, kind: ObjectKind, address: u64) {
    let state = &*STATE;
    if state.order.borrow().is_none() {
        return;
    }
    let place = place(state, t);
    if let Some(order) = &mut *state.order.borrow_mut() {
        order.signals(t.id, resource(kind, address), place);
    }
}

/// A thread creates another.
pub fn created(parent: ThreadId, child: ThreadId) {
    if let Some(order) = &mut *STATE.order.borrow_mut() {
        order.created(parent, child);
    }
}

/// A thread has joined another.
pub fn joined(thread: ThreadId, child: ThreadId) {
    if let Some(order) = &mut *STATE.order.borrow_mut() {
        order.joined(thread, child);
        STATE.past.borrow_mut().get_or_insert_default().take_past(order);
    }
}

fn resource(kind: ObjectKind, address: u64) -> Resource {
    Resource {
        kind,
        object: objects::object(address),
    }
}

/// The run ends: records the cycles.
pub fn finish() {
    let state = &*STATE;
    let Some(order) = state.order.borrow_mut().take() else {
        return;
    };
    let mut found = state.past.borrow_mut().take().unwrap_or_default();
    found.add(&order);
    for cycle in &found.cycles {
        let links = cycle.iter().map(|part| CycleLink {
            thread: part.thread,
            wants: held(&part.wants),
            stack: stack_of(state, part.wants.place),
            at: state.places.borrow()[part.wants.place as usize].1,
            holds: part.holds.iter().filter(|h| h.resource.is_lock()).map(held).collect(),
            wanted: part
                .wanted
                .map(|n| &part.holds[n])
                .filter(|h| h.resource.is_lock())
                .map(|h| state.places.borrow()[h.place as usize].1),
        });
        crate::base::report::write(&Record::Cycle(links.collect()));
    }
    let cut = found.cut + order.cut;
    if cut > 0 {
        crate::base::report::write(&Record::Notice(Notice::Cut {
            what: "waits and lock cycles".into(),
            count: cut,
        }));
    }
}

fn stack_of(state: &State, place: u32) -> record::Stack {
    state
        .places
        .borrow()
        .get(place as usize)
        .map(|p| stacks::get(p.0))
        .unwrap_or_default()
}

fn held(hold: &Hold) -> record::Held {
    record::Held {
        kind: hold.resource.kind,
        object: hold.resource.object,
        mode: hold.mode,
    }
}

/// What a thread does that is about to wait: `usual`, or its part in the cycle that the run is directed at.
pub fn coming(t: &Thread, wait: Wait, usual: Operation) -> Operation {
    let cycle = STATE.cycle.get();
    if cycle.is_empty() {
        return usual;
    }
    let own = spot(t);
    let mut parts = 0;
    for (n, place) in cycle.iter().enumerate() {
        let holds_word = || t.library_locks.borrow().iter().filter_map(|l| l.1).any(|spot| place.holds.contains(&spot));
        let holds = || place.holds.is_empty() || t.locks.borrow().iter().any(|l| place.holds.contains(&l.3)) || holds_word();
        if place.wants.contains(&own) && holds() {
            parts |= 1 << n;
        }
    }
    if parts == 0 {
        return usual;
    }
    STATE.reached.update(|reached| reached | parts);
    if STATE.reached.get().count_ones() as usize == cycle.len()
        && let Some(steps @ 1..) = settings::plan().map(|plan| plan.extension.third.steps_at_cycle)
    {
        crate::sched::state::scheduler().end_within(steps);
    }
    let (kind, object) = match wait {
        Wait::Join(thread) => (ObjectKind::Thread, Resource::end_of(thread).object),
        _ => (wait.kind(), objects::object(wait.address())),
    };
    Operation::Part(CyclePart {
        parts,
        kind,
        object,
        wants: wanted(t, wait),
    })
}

/// The same, as things are now, of a thread that stands there.
pub fn refreshed(t: &Thread, part: CyclePart) -> Operation {
    let address = part.object.address;
    let wait = match part.kind {
        ObjectKind::Mutex | ObjectKind::SpinLock | ObjectKind::PythonLock | ObjectKind::LockWord => Wait::Lock(part.kind, address),
        ObjectKind::RwLock => Wait::WriteLock(address),
        ObjectKind::Semaphore => Wait::Semaphore(address),
        ObjectKind::Thread => Wait::Join(ThreadId(address as u32)),
        _ => Wait::Condition(address),
    };
    let wants = wanted(t, wait);
    Operation::Part(CyclePart { wants, ..part })
}

/// Who keeps from a thread what it is about to wait for.
fn wanted(t: &Thread, wait: Wait) -> Wanted {
    match wait {
        Wait::Condition(_) | Wait::Barrier(..) | Wait::Futex(..) => Wanted::Owed,
        // SAFETY: the object of a thread's next call is alive.
        Wait::Semaphore(a) if unsafe { word(a) }.load(Relaxed) > 0 => Wanted::Free,
        Wait::Semaphore(_) => Wanted::Owed,
        Wait::Join(thread) => Wanted::Held(thread),
        Wait::Lock(ObjectKind::LockWord, word) => {
            let holder = table::threads().find(|other| other.id != t.id && clocks::holds_word(other.id, word));
            holder.map_or(Wanted::Free, |holder| Wanted::Held(holder.id))
        }
        wait => stuck::holder_but(wait, t.id).map_or(Wanted::Free, Wanted::Held),
    }
}
