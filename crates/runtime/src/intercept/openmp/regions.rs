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

/// OMPT's `ompt_data_t`: the word in which the OpenMP library stores the ID that this runtime has given to a parallel region or task.
type OmptDataSlot<'a> = Option<&'a mut u64>;
/// OMPT's `ompt_get_task_memory_t`: the function that returns the address and size of the current task's memory.
pub type TaskMemory = unsafe extern "C" fn(*mut u64, *mut u64, c_int) -> c_int;

const OMPT_SCOPE_BEGIN: c_int = 1;
const OMPT_SCOPE_END: c_int = 2;
/// Values of `ompt_sync_region_t`. All its other values are barriers.
const OMPT_SYNC_REGION_TASKWAIT: c_int = 5;
const OMPT_SYNC_REGION_TASKGROUP: c_int = 6;
/// Values of `ompt_task_status_t`.
const OMPT_TASK_COMPLETE: c_int = 1;
const OMPT_TASK_YIELD: c_int = 2;
const OMPT_TASK_SWITCH: c_int = 7;
const OMPT_TASKWAIT_COMPLETE: c_int = 8;
/// Values of `ompt_dependence_type_t`.
const OMPT_DEPENDENCE_IN: c_int = 1;
const OMPT_DEPENDENCE_SOURCE: c_int = 5;
const OMPT_DEPENDENCE_SINK: c_int = 6;
const OMPT_DEPENDENCE_INOUTSET: c_int = 7;
/// The size in bytes of a task's header, which lies before its private variables.
const TASK_HEADER_BYTES: u64 = 64;
/// The object kind under which OpenMP's happens-before edges and locks are reported. It is chosen because the runtime never reads the
/// memory of an object of this kind.
const OPENMP_OBJECT_KIND: ObjectKind = ObjectKind::Atomic;

/// OMPT's `ompt_dependence_t`: one item of a `depend` clause, with the variable's address and the dependence type.
#[repr(C)]
pub struct OmptDependence {
    variable: u64,
    kind: c_int,
}

/// An abstract synchronisation object of OpenMP. Releasing it happens before every later acquisition of it.
#[derive(Clone, Copy, Hash)]
enum OpenMpSyncObject {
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

impl OpenMpSyncObject {
    /// The key of this object for the detector: a hash that cannot collide with a real address.
    fn detector_key(self) -> u64 {
        FixedState.hash_one(self) >> 9 | 1 << 55
    }

    fn record_release(self, t: &Thread) {
        observe::release_edge(t.id, OPENMP_OBJECT_KIND, self.detector_key());
    }

    fn record_acquire(self, t: &Thread) {
        observe::acquire_edge(t.id, OPENMP_OBJECT_KIND, self.detector_key());
    }
}

#[derive(Default)]
struct OpenMpTask {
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

struct OpenMpState {
    last_id: u64,
    tasks: HashMap<u64, OpenMpTask, FixedState>,
    lock_holders: HashMap<u64, ThreadId, FixedState>,
    /// Unlocks (thread and lock) that were already modelled because another thread's acquisition was reported first. The library reports an
    /// unlock only after the fact.
    early_modelled_unlocks: Vec<(ThreadId, u64)>,
    task_memory: Option<TaskMemory>,
}

static OPENMP_STATE: Held<OpenMpState> = Held::new(OpenMpState {
    last_id: 0,
    tasks: HashMap::with_hasher(FixedState),
    lock_holders: HashMap::with_hasher(FixedState),
    early_modelled_unlocks: Vec::new(),
    task_memory: None,
});

/// The OMPT callbacks that create happens-before edges, each with its number in `ompt_callbacks_t`.
pub fn callbacks(task_memory: TaskMemory) -> [(c_int, *const c_void); 12] {
    OPENMP_STATE.borrow_mut().task_memory = Some(task_memory);
    [
        (3, on_parallel_begin as _),
        (5, on_task_create as _),
        (6, on_task_schedule as _),
        (7, on_implicit_task as _),
        (16, on_sync_region_wait as _),
        (17, on_mutex_released as _),
        (18, on_task_dependences as _),
        (23, on_sync_region as _),
        (26, on_mutex_acquire as _),
        (27, on_mutex_acquired as _),
        (29, on_omp_flush as _),
        (31, on_reduction as _),
    ]
}

fn new_region_or_task_id() -> u64 {
    OPENMP_STATE.borrow_mut().last_id += 1;
    OPENMP_STATE.borrow().last_id
}

fn id_in_data_slot(data: OmptDataSlot<'_>) -> u64 {
    data.map_or(0, |number| *number)
}

fn task_by_id(number: u64) -> RefMut<'static, OpenMpTask> {
    OPENMP_STATE
        .borrow_mut()
        .map(|state| state.tasks.entry(number).or_default())
}

/// The implicit task of the thread that runs this task.
fn implicit_task_of(number: u64) -> RefMut<'static, OpenMpTask> {
    let implicit = task_by_id(number).implicit;
    task_by_id(implicit)
}

/// The barrier that the thread of this task is in, or comes to next.
fn next_barrier(number: u64) -> OpenMpSyncObject {
    let implicit = implicit_task_of(number);
    OpenMpSyncObject::Barrier(implicit.region, implicit.barriers)
}

extern "C" fn on_parallel_begin(_: OmptDataSlot<'_>, _: *const c_void, region: OmptDataSlot<'_>) {
    if let (Some(t), Some(region)) = (running::me(), region) {
        *region = new_region_or_task_id();
        OpenMpSyncObject::Start(*region).record_release(t);
    }
}

extern "C" fn on_implicit_task(endpoint: c_int, region: OmptDataSlot<'_>, own: OmptDataSlot<'_>) {
    let (Some(t), Some(own)) = (running::me(), own) else {
        return;
    };
    if endpoint == OMPT_SCOPE_BEGIN {
        *own = new_region_or_task_id();
        let region = id_in_data_slot(region);
        task_by_id(*own).region = region;
        task_by_id(*own).implicit = *own;
        OpenMpSyncObject::Start(region).record_acquire(t);
    } else {
        OPENMP_STATE.borrow_mut().tasks.remove(own);
    }
}

extern "C" fn on_sync_region(kind: c_int, endpoint: c_int, _: OmptDataSlot<'_>, own: OmptDataSlot<'_>) {
    let (Some(t), own) = (running::me(), id_in_data_slot(own)) else {
        return;
    };
    match (kind, endpoint) {
        (OMPT_SYNC_REGION_TASKWAIT, OMPT_SCOPE_END) => OpenMpSyncObject::Children(own).record_acquire(t),
        (OMPT_SYNC_REGION_TASKWAIT, _) => {}
        (OMPT_SYNC_REGION_TASKGROUP, OMPT_SCOPE_BEGIN) => {
            let group = new_region_or_task_id();
            task_by_id(own).groups.push(group);
        }
        (OMPT_SYNC_REGION_TASKGROUP, _) => task_by_id(own)
            .groups
            .pop()
            .into_iter()
            .for_each(|group| OpenMpSyncObject::Group(group).record_acquire(t)),
        (_, OMPT_SCOPE_BEGIN) => next_barrier(own).record_release(t),
        _ => {
            next_barrier(own).record_acquire(t);
            implicit_task_of(own).barriers += 1;
        }
    }
}

/// Orders the thread after a task group's members as soon as its wait ends, because the group combines its reductions before its own end is
/// reported.
extern "C" fn on_sync_region_wait(kind: c_int, endpoint: c_int, _: OmptDataSlot<'_>, own: OmptDataSlot<'_>) {
    if let (Some(t), OMPT_SYNC_REGION_TASKGROUP, OMPT_SCOPE_END) = (running::me(), kind, endpoint)
        && let Some(group) = task_by_id(id_in_data_slot(own)).groups.last()
    {
        OpenMpSyncObject::Group(*group).record_acquire(t);
    }
}

/// Orders a reduction, in which the OpenMP library combines partial results under a lock of its own or inside a barrier.
extern "C" fn on_reduction(_: c_int, endpoint: c_int, _: OmptDataSlot<'_>, own: OmptDataSlot<'_>) {
    match (running::me(), endpoint) {
        (Some(t), OMPT_SCOPE_BEGIN) => observe::acquire_all(t.id),
        (Some(t), _) => next_barrier(id_in_data_slot(own)).record_release(t),
        _ => {}
    }
}

extern "C" fn on_task_create(parent: OmptDataSlot<'_>, _: *const c_void, new: OmptDataSlot<'_>) {
    let (Some(t), parent, Some(new)) = (running::me(), id_in_data_slot(parent), new) else {
        return;
    };
    *new = new_region_or_task_id();
    let creator = task_by_id(parent);
    let child = OpenMpTask {
        parent,
        region: creator.region,
        implicit: creator.implicit,
        groups: Vec::from_iter(creator.groups.last().copied()),
        ..OpenMpTask::default()
    };
    drop(creator);
    *task_by_id(*new) = child;
    OpenMpSyncObject::Start(*new).record_release(t);
}

unsafe extern "C" fn on_task_dependences(own: OmptDataSlot<'_>, list: *const OmptDependence, count: c_int) {
    let (Some(t), mut own) = (running::me(), task_by_id(id_in_data_slot(own))) else {
        return;
    };
    // SAFETY: the library's array of this length.
    for dependence in (0..count as usize).map(|n| unsafe { &*list.add(n) }) {
        match dependence.kind {
            OMPT_DEPENDENCE_SOURCE => OpenMpSyncObject::Iterations(own.region).record_release(t),
            OMPT_DEPENDENCE_SINK => OpenMpSyncObject::Iterations(own.region).record_acquire(t),
            OMPT_DEPENDENCE_IN..=OMPT_DEPENDENCE_INOUTSET => own
                .dependences
                .push((dependence.variable, dependence.kind != OMPT_DEPENDENCE_IN)),
            _ => unordered::stop("an unknown kind of OpenMP dependence"),
        }
    }
}

extern "C" fn on_task_schedule(prior: OmptDataSlot<'_>, status: c_int, next: OmptDataSlot<'_>) {
    let (Some(t), prior, next) = (running::me(), id_in_data_slot(prior), id_in_data_slot(next)) else {
        return;
    };
    let implicit = task_by_id(prior).implicit;
    match status {
        OMPT_TASK_COMPLETE => on_task_complete(t, prior),
        OMPT_TASK_YIELD | OMPT_TASK_SWITCH => OpenMpSyncObject::Start(prior).record_release(t),
        OMPT_TASKWAIT_COMPLETE => {
            order_after_dependences(t, prior);
            OPENMP_STATE.borrow_mut().tasks.remove(&prior);
        }
        _ => unordered::stop("an unknown OpenMP task state"),
    }
    if next != 0 {
        task_by_id(next).implicit = implicit;
        OpenMpSyncObject::Start(next).record_acquire(t);
        order_after_dependences(t, next);
    }
}

fn order_after_dependences(t: &Thread, number: u64) {
    let parent = task_by_id(number).parent;
    for &(variable, writes) in &task_by_id(number).dependences {
        let edge = |writes| OpenMpSyncObject::Dependence {
            parent,
            variable,
            writes,
        };
        edge(true).record_acquire(t);
        if writes {
            edge(false).record_acquire(t);
        }
    }
}

fn on_task_complete(t: &Thread, number: u64) {
    next_barrier(number).record_release(t);
    let done = OPENMP_STATE.borrow_mut().tasks.remove(&number).unwrap_or_default();
    let parent = done.parent;
    OpenMpSyncObject::Children(parent).record_release(t);
    done.groups
        .iter()
        .for_each(|group| OpenMpSyncObject::Group(*group).record_release(t));
    for (variable, writes) in done.dependences {
        let edge = OpenMpSyncObject::Dependence {
            parent,
            variable,
            writes,
        };
        edge.record_release(t);
    }
    // The library recycles the task's memory without `free`.
    let (mut start, mut size) = (0, 0);
    let task_memory = OPENMP_STATE.borrow().task_memory;
    if let Some(task_memory) = task_memory {
        // SAFETY: the library's function, which fills the two words.
        unsafe { task_memory(&raw mut start, &raw mut size, 0) };
    }
    if start != 0 {
        observe::forget(start - TASK_HEADER_BYTES, size + TASK_HEADER_BYTES);
    }
}

extern "C" fn on_mutex_acquire(_: c_int, _: c_uint, _: c_uint, lock: u64) {
    if let Some(t) = running::me() {
        t.frame.set(frame!());
        token::point(Operation::Acquire(OPENMP_OBJECT_KIND, objects::object(lock)));
    }
}

extern "C" fn on_mutex_acquired(_: c_int, lock: u64) {
    let Some(t) = running::me() else { return };
    let previous = OPENMP_STATE.borrow_mut().lock_holders.insert(lock, t.id);
    if let Some(previous) = previous {
        record_lock_release(previous, lock);
        OPENMP_STATE.borrow_mut().early_modelled_unlocks.push((previous, lock));
    }
    observe::acquired(t.id, ObjectKind::Mutex, lock, LockMode::Write);
    atomics::fence(t.id, MemoryOrder::Acquire);
}

extern "C" fn on_mutex_released(_: c_int, lock: u64) {
    let (Some(t), state) = (running::me(), &mut *OPENMP_STATE.borrow_mut()) else {
        return;
    };
    if let Some(at) = state
        .early_modelled_unlocks
        .iter()
        .position(|known| *known == (t.id, lock))
    {
        state.early_modelled_unlocks.swap_remove(at);
    } else if let Some(holder) = state.lock_holders.remove(&lock) {
        record_lock_release(holder, lock);
        if holder != t.id {
            unordered::stop("an OpenMP lock that another thread unlocks");
        }
    }
}

fn record_lock_release(holder: ThreadId, lock: u64) {
    atomics::fence(holder, MemoryOrder::Release);
    observe::released(holder, ObjectKind::Mutex, lock, LockMode::Write);
    observe::resume_running();
}

extern "C" fn on_omp_flush() {
    if let Some(t) = running::me() {
        atomics::fence(t.id, MemoryOrder::SequentiallyConsistent);
    }
}
