//! The happens-before edges of OpenMP, from the callbacks of its tool interface (OMPT, OpenMP 5.2 chapter 19).
//!
//! Where the order is not known exactly there are too many edges, never too few.

use crate::base::frames::frame;
use crate::base::hash::FixedState;
use crate::base::held::{Held, RefMut};
use crate::base::objects;
use crate::detect::{atomics, observe};
use crate::direct::unordered;
use crate::sched::{running, token};
use crate::thread::Thread;
use alloc::vec::Vec;
use core::ffi::{c_int, c_uint, c_void};
use core::hash::BuildHasher;
use deadheat_model::{LockMode, MemoryOrder, ObjectKind, Operation, ThreadId};
use hashbrown::HashMap;

/// `ompt_data_t`, in which the library keeps our number of a region or task.
type Data<'a> = Option<&'a mut u64>;
/// `ompt_get_task_memory_t`.
pub type TaskMemory = unsafe extern "C" fn(*mut u64, *mut u64, c_int) -> c_int;

const BEGIN: c_int = 1;
const END: c_int = 2;
/// Values of `ompt_sync_region_t`. All its other values are barriers.
const TASKWAIT: c_int = 5;
const TASKGROUP: c_int = 6;
/// Values of `ompt_task_status_t`.
const COMPLETE: c_int = 1;
const YIELD: c_int = 2;
const SWITCH: c_int = 7;
const TASKWAIT_COMPLETE: c_int = 8;
/// Values of `ompt_dependence_type_t`.
const IN: c_int = 1;
const SOURCE: c_int = 5;
const SINK: c_int = 6;
const INOUTSET: c_int = 7;
/// The size in bytes of a task's header, which lies before its private variables.
const TASK_HEADER: u64 = 64;
/// The object kind used for OpenMP's edges and locks, because the runtime never reads the memory of an object of this kind.
const KIND: ObjectKind = ObjectKind::Atomic;

/// `ompt_dependence_t`.
#[repr(C)]
pub struct Dependence {
    variable: u64,
    kind: c_int,
}

/// An abstract synchronisation object of OpenMP. Releasing it happens before every later acquisition of it.
#[derive(Clone, Copy, Hash)]
enum Edge {
    /// The start of a region, or the start or resumption of a task.
    Start(u64),
    /// A barrier, identified by its region and by the number of barriers before it in that region.
    Barrier(u64, u64),
    /// The ends of a task's children.
    Children(u64),
    /// The ends of a task group's members.
    Group(u64),
    /// The ends of a task's children that read, or write, a variable.
    Dependence { parent: u64, variable: u64, writes: bool },
    /// The iterations of a region's doacross loops.
    Iterations(u64),
}

impl Edge {
    /// The key of this object for the detector: a hash that cannot collide with a real address.
    fn key(self) -> u64 {
        FixedState.hash_one(self) >> 9 | 1 << 55
    }

    fn release(self, t: &Thread) {
        observe::release_edge(t.id, KIND, self.key());
    }

    fn acquire(self, t: &Thread) {
        observe::acquire_edge(t.id, KIND, self.key());
    }
}

#[derive(Default)]
struct Task {
    parent: u64,
    region: u64,
    /// The number of the implicit task of the thread that runs this task.
    implicit: u64,
    /// The number of barriers that this task has passed, if it is an implicit task.
    barriers: u64,
    /// The task groups that this task is in, the innermost last.
    groups: Vec<u64>,
    /// The address of each variable in the task's dependences, and whether the task writes it.
    dependences: Vec<(u64, bool)>,
}

struct State {
    numbers: u64,
    tasks: HashMap<u64, Task, FixedState>,
    holders: HashMap<u64, ThreadId, FixedState>,
    /// Unlocks (thread and lock) that were already modelled because another thread's acquisition was reported first. The library reports an
    /// unlock only after the fact.
    overtaken: Vec<(ThreadId, u64)>,
    task_memory: Option<TaskMemory>,
}

static STATE: Held<State> = Held::new(State {
    numbers: 0,
    tasks: HashMap::with_hasher(FixedState),
    holders: HashMap::with_hasher(FixedState),
    overtaken: Vec::new(),
    task_memory: None,
});

/// The OMPT callbacks that create happens-before edges, each with its number in `ompt_callbacks_t`.
pub fn callbacks(task_memory: TaskMemory) -> [(c_int, *const c_void); 12] {
    STATE.borrow_mut().task_memory = Some(task_memory);
    [
        (3, parallel_begin as _),
        (5, task_create as _),
        (6, task_schedule as _),
        (7, implicit_task as _),
        (16, sync_region_wait as _),
        (17, mutex_released as _),
        (18, dependences as _),
        (23, sync_region as _),
        (26, mutex_acquire as _),
        (27, mutex_acquired as _),
        (29, flush as _),
        (31, reduction as _),
    ]
}

fn new_number() -> u64 {
    STATE.borrow_mut().numbers += 1;
    STATE.borrow().numbers
}

fn number(data: Data<'_>) -> u64 {
    data.map_or(0, |number| *number)
}

fn task(number: u64) -> RefMut<'static, Task> {
    STATE.borrow_mut().map(|state| state.tasks.entry(number).or_default())
}

/// The implicit task of the thread that runs this task.
fn implicit_of(number: u64) -> RefMut<'static, Task> {
    let implicit = task(number).implicit;
    task(implicit)
}

/// The barrier that the thread of this task is in, or comes to next.
fn next_barrier(number: u64) -> Edge {
    let implicit = implicit_of(number);
    Edge::Barrier(implicit.region, implicit.barriers)
}

extern "C" fn parallel_begin(_: Data<'_>, _: *const c_void, region: Data<'_>) {
    if let (Some(t), Some(region)) = (running::me(), region) {
        *region = new_number();
        Edge::Start(*region).release(t);
    }
}

extern "C" fn implicit_task(endpoint: c_int, region: Data<'_>, own: Data<'_>) {
    let (Some(t), Some(own)) = (running::me(), own) else {
        return;
    };
    if endpoint == BEGIN {
        *own = new_number();
        let region = number(region);
        task(*own).region = region;
        task(*own).implicit = *own;
        Edge::Start(region).acquire(t);
    } else {
        STATE.borrow_mut().tasks.remove(own);
    }
}

extern "C" fn sync_region(kind: c_int, endpoint: c_int, _: Data<'_>, own: Data<'_>) {
    let (Some(t), own) = (running::me(), number(own)) else {
        return;
    };
    match (kind, endpoint) {
        (TASKWAIT, END) => Edge::Children(own).acquire(t),
        (TASKWAIT, _) => {}
        (TASKGROUP, BEGIN) => {
            let group = new_number();
            task(own).groups.push(group);
        }
        (TASKGROUP, _) => task(own)
            .groups
            .pop()
            .into_iter()
            .for_each(|group| Edge::Group(group).acquire(t)),
        (_, BEGIN) => next_barrier(own).release(t),
        _ => {
            next_barrier(own).acquire(t);
            implicit_of(own).barriers += 1;
        }
    }
}

/// Acquires a task group's edge as soon as its wait ends, because the group combines its reductions before its own end is reported.
extern "C" fn sync_region_wait(kind: c_int, endpoint: c_int, _: Data<'_>, own: Data<'_>) {
    if let (Some(t), TASKGROUP, END) = (running::me(), kind, endpoint)
        && let Some(group) = task(number(own)).groups.last()
    {
        Edge::Group(*group).acquire(t);
    }
}

/// Orders a reduction, in which the OpenMP library combines partial results under a lock of its own or inside a barrier.
extern "C" fn reduction(_: c_int, endpoint: c_int, _: Data<'_>, own: Data<'_>) {
    match (running::me(), endpoint) {
        (Some(t), BEGIN) => observe::acquire_all(t.id),
        (Some(t), _) => next_barrier(number(own)).release(t),
        _ => {}
    }
}

extern "C" fn task_create(parent: Data<'_>, _: *const c_void, new: Data<'_>) {
    let (Some(t), parent, Some(new)) = (running::me(), number(parent), new) else {
        return;
    };
    *new = new_number();
    let creator = task(parent);
    let child = Task {
        parent,
        region: creator.region,
        implicit: creator.implicit,
        groups: Vec::from_iter(creator.groups.last().copied()),
        ..Task::default()
    };
    drop(creator);
    *task(*new) = child;
    Edge::Start(*new).release(t);
}

unsafe extern "C" fn dependences(own: Data<'_>, list: *const Dependence, count: c_int) {
    let (Some(t), mut own) = (running::me(), task(number(own))) else {
        return;
    };
    // SAFETY: the library's array of this length.
    for dependence in (0..count as usize).map(|n| unsafe { &*list.add(n) }) {
        match dependence.kind {
            SOURCE => Edge::Iterations(own.region).release(t),
            SINK => Edge::Iterations(own.region).acquire(t),
            IN..=INOUTSET => own.dependences.push((dependence.variable, dependence.kind != IN)),
            _ => unordered::stop("an unknown kind of OpenMP dependence"),
        }
    }
}

extern "C" fn task_schedule(prior: Data<'_>, status: c_int, next: Data<'_>) {
    let (Some(t), prior, next) = (running::me(), number(prior), number(next)) else {
        return;
    };
    let implicit = task(prior).implicit;
    match status {
        COMPLETE => complete(t, prior),
        YIELD | SWITCH => Edge::Start(prior).release(t),
        TASKWAIT_COMPLETE => {
            await_dependences(t, prior);
            STATE.borrow_mut().tasks.remove(&prior);
        }
        _ => unordered::stop("an unknown OpenMP task state"),
    }
    if next != 0 {
        task(next).implicit = implicit;
        Edge::Start(next).acquire(t);
        await_dependences(t, next);
    }
}

fn await_dependences(t: &Thread, number: u64) {
    let parent = task(number).parent;
    for &(variable, writes) in &task(number).dependences {
        let edge = |writes| Edge::Dependence {
            parent,
            variable,
            writes,
        };
        edge(true).acquire(t);
        if writes {
            edge(false).acquire(t);
        }
    }
}

fn complete(t: &Thread, number: u64) {
    next_barrier(number).release(t);
    let done = STATE.borrow_mut().tasks.remove(&number).unwrap_or_default();
    let parent = done.parent;
    Edge::Children(parent).release(t);
    done.groups.iter().for_each(|group| Edge::Group(*group).release(t));
    for (variable, writes) in done.dependences {
        let edge = Edge::Dependence {
            parent,
            variable,
            writes,
        };
        edge.release(t);
    }
    // The library recycles the task's memory without `free`.
    let (mut start, mut size) = (0, 0);
    let task_memory = STATE.borrow().task_memory;
    if let Some(task_memory) = task_memory {
        // SAFETY: the library's function, which fills the two words.
        unsafe { task_memory(&raw mut start, &raw mut size, 0) };
    }
    if start != 0 {
        observe::forget(start - TASK_HEADER, size + TASK_HEADER);
    }
}

extern "C" fn mutex_acquire(_: c_int, _: c_uint, _: c_uint, lock: u64) {
    if let Some(t) = running::me() {
        t.frame.set(frame!());
        token::point(Operation::Acquire(KIND, objects::object(lock)));
    }
}

extern "C" fn mutex_acquired(_: c_int, lock: u64) {
    let Some(t) = running::me() else { return };
    let previous = STATE.borrow_mut().holders.insert(lock, t.id);
    if let Some(previous) = previous {
        release_lock(previous, lock);
        STATE.borrow_mut().overtaken.push((previous, lock));
    }
    observe::acquired(t.id, ObjectKind::Mutex, lock, LockMode::Write);
    atomics::fence(t.id, MemoryOrder::Acquire);
}

extern "C" fn mutex_released(_: c_int, lock: u64) {
    let (Some(t), state) = (running::me(), &mut *STATE.borrow_mut()) else {
        return;
    };
    if let Some(at) = state.overtaken.iter().position(|known| *known == (t.id, lock)) {
        state.overtaken.swap_remove(at);
    } else if let Some(holder) = state.holders.remove(&lock) {
        release_lock(holder, lock);
        if holder != t.id {
            unordered::stop("an OpenMP lock that another thread unlocks");
        }
    }
}

fn release_lock(holder: ThreadId, lock: u64) {
    atomics::fence(holder, MemoryOrder::Release);
    observe::released(holder, ObjectKind::Mutex, lock, LockMode::Write);
    observe::resume_running();
}

extern "C" fn flush() {
    if let Some(t) = running::me() {
        atomics::fence(t.id, MemoryOrder::SequentiallyConsistent);
    }
}
