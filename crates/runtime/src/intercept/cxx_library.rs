//! What libstdc++ and libc++ do by themselves, in code that has no sites: they count the holders of an exception object
//! and destroy it with the last, and they load and store some atomic variables that the program uses inline.
//!
//! Whoever gives an exception up does so before whoever destroys it. Which object it is the library alone
//! knows, so one lock stands for all of them: a lock's edges count for happens-before and leave phase 1's
//! suspicions alone.

use super::interpose;
use crate::base::held::Shared;
use crate::base::real::real;
use crate::detect::{atomics, observe};
use crate::direct::unordered;
use crate::sched::running::me;
use crate::thread::Thread;
use core::cell::Cell;
use core::ffi::c_void;
use core::sync::atomic::AtomicU32;
use deadheat_detect::{AtomicEvent, AtomicKind};
use deadheat_model::{LockMode, MemoryOrder, ObjectKind};

/// The lock that stands for the counters of exceptions; only its address is used.
static HOLDERS: AtomicU32 = AtomicU32::new(0);

/// Where a future's state has its status, and the size of that.
const STATUS_OFFSET: u64 = 16;
const STATUS_SIZE: u32 = 4;

/// Orders this thread after all who gave an exception up, and before all who will.
fn counted(t: &Thread) {
    let lock = &raw const HOLDERS as u64;
    observe::acquired(t.id, ObjectKind::Mutex, lock, LockMode::Write);
    observe::released(t.id, ObjectKind::Mutex, lock, LockMode::Write);
}

interpose! {
    fn __cxa_end_catch(t;) -> () {
        counted(t);
        real!(__cxa_end_catch: fn() -> ())()
    }
    // std::exception_ptr gives its object up.
    fn _ZNSt15__exception_ptr13exception_ptr10_M_releaseEv(t; pointer: *mut c_void) -> () {
        counted(t);
        real!(_ZNSt15__exception_ptr13exception_ptr10_M_releaseEv: fn(*mut c_void) -> ())(pointer)
    }
    // std::set_new_handler, std::set_terminate, std::set_unexpected.
    fn _ZSt15set_new_handlerPFvvE(_t; handler: *mut c_void) -> *mut c_void {
        unordered::publishes_handler("std::set_new_handler");
        real!(_ZSt15set_new_handlerPFvvE: fn(*mut c_void) -> *mut c_void)(handler)
    }
    fn _ZSt13set_terminatePFvvE(_t; handler: *mut c_void) -> *mut c_void {
        unordered::publishes_handler("std::set_terminate");
        real!(_ZSt13set_terminatePFvvE: fn(*mut c_void) -> *mut c_void)(handler)
    }
    fn _ZSt14set_unexpectedPFvvE(_t; handler: *mut c_void) -> *mut c_void {
        unordered::publishes_handler("std::set_unexpected");
        real!(_ZSt14set_unexpectedPFvvE: fn(*mut c_void) -> *mut c_void)(handler)
    }
    fn __cxa_decrement_exception_refcount(t; exception: *mut c_void) -> () {
        counted(t);
        real!(__cxa_decrement_exception_refcount: fn(*mut c_void) -> ())(exception)
    }
    // set_value_at_thread_exit: libstdc++ calls the record's function when the thread's destructors run.
    fn _ZNSt13__future_base13_State_baseV211_Make_ready6_M_setEv(_t; record: *mut MakeReady) -> () {
        real!(_ZNSt13__future_base13_State_baseV211_Make_ready6_M_setEv: fn(*mut MakeReady) -> ())(record);
        MAKE_READY.set(Some(core::mem::replace(&mut (*record).callback, make_ready)));
    }
    // libc++'s call_once stores its flag after the function has returned.
    fn _ZNSt3__111__call_onceERVmPvPFvS2_E(_t; flag: *mut u64, argument: *mut c_void, function: Callback<c_void>) -> () {
        let mut call = OnceCall { flag: flag as u64, argument, function };
        real!(_ZNSt3__111__call_onceERVmPvPFvS2_E: fn(*mut u64, *mut c_void, Callback<c_void>) -> ())(flag, (&raw mut call).cast(), call_once)
    }
    // The last holder of libc++'s weak count only loads it.
    fn _ZNSt3__119__shared_weak_count14__release_weakEv(t; counts: *mut u64) -> () {
        atomics::library_load(t.id, counts.add(2) as u64, size_of::<u64>() as u32);
        real!(_ZNSt3__119__shared_weak_count14__release_weakEv: fn(*mut u64) -> ())(counts)
    }
}

type Callback<T> = unsafe extern "C" fn(*mut T);

struct OnceCall {
    flag: u64,
    argument: *mut c_void,
    function: Callback<c_void>,
}

unsafe extern "C" fn call_once(call: *mut c_void) {
    // SAFETY: the caller's record, with the program's function and its argument.
    let flag = unsafe {
        let call = &*call.cast::<OnceCall>();
        (call.function)(call.argument);
        call.flag
    };
    me().inspect(|t| atomics::library_store(t.id, flag, size_of::<u64>() as u32));
}

/// libstdc++'s record of a promise that becomes ready when its thread ends. It has a weak pointer to the promise's state.
#[repr(C)]
pub struct MakeReady {
    next: *mut c_void,
    callback: Callback<MakeReady>,
    state: u64,
    counts: *mut SharedCounts,
}

/// The control block of libstdc++'s `shared_ptr`.
#[repr(C)]
struct SharedCounts {
    /// Two destructors, the function that destroys the object, and the one that frees this block.
    functions: &'static [Callback<SharedCounts>; 4],
    holders: u32,
    weak_holders: u32,
}

/// The library's own function for such records.
static MAKE_READY: Shared<Cell<Option<Callback<MakeReady>>>> = Shared::cell(None);

/// Makes a promise ready. The library would destroy the state unseen if it were the last holder, so this function holds it meanwhile.
unsafe extern "C" fn make_ready(record: *mut MakeReady) {
    // SAFETY: the library's record, whose layout is part of its binary interface. No other thread runs between the scheduling points.
    unsafe {
        let (counts, Some(callback)) = ((*record).counts, MAKE_READY.get()) else { return };
        let Some(t) = me() else { return callback(record) };
        let is_held = (*counts).holders > 0;
        if is_held {
            (*counts).holders += 1;
            atomics::library_store(t.id, (*record).state + STATUS_OFFSET, STATUS_SIZE);
        }
        update(t, &raw const (*counts).weak_holders);
        callback(record);
        let release = move |count: *mut u32, function: usize| {
            update(t, count);
            *count -= 1;
            (*count == 0).then(|| ((*counts).functions[function])(counts))
        };
        if is_held && release(&raw mut (*counts).holders, 2).is_some() {
            release(&raw mut (*counts).weak_holders, 3);
        }
    }
}

/// The library is about to decrement this count.
fn update(t: &Thread, count: *const u32) {
    let event = AtomicEvent {
        address: count as u64,
        size: size_of::<u32>() as u32,
        kind: AtomicKind::Update,
        order: MemoryOrder::AcquireRelease,
        before: None,
    };
    atomics::by_library(t.id, event);
}
