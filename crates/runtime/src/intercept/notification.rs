//! `SIGEV_THREAD` of asynchronous I/O, `mq_notify` and `getaddrinfo_a`. The C library would call the program's function in a
//! thread that nobody controls; here a thread of the model waits from the request on, and calls it when that is complete.

use crate::base::held::Held;
use crate::intercept::{asynchronous, threads};
use crate::os::unmodelled;
use crate::sched::running::me;
use crate::sched::token::wait;
use crate::thread::wait::Wait;
use crate::thread::{NEVER, Thread};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ffi::c_void;
use core::ptr::null_mut;
use core::sync::atomic::{AtomicBool, Ordering::SeqCst};
use deadheat_model::Operation;
use libc::{SIGEV_NONE, SIGEV_THREAD, aiocb, sigevent};

type Function = extern "C" fn(*mut c_void);

/// Where a `sigevent` has its function.
const FUNCTION: usize = 16;

struct Notification {
    complete: AtomicBool,
    function: Function,
    value: usize,
}

/// Operations in progress whose control blocks say `SIGEV_NONE` meanwhile: the C library reads that at their end.
static SILENCED: Held<Vec<(*mut aiocb, Arc<Notification>)>> = Held::new(Vec::new());

/// Makes a request whose event the C library copies: its thread is given a function that only says "complete".
pub unsafe fn by_event(t: &Thread, event: *const sigevent, request: impl FnOnce(*const sigevent) -> i32) -> i32 {
    extern "C" fn completes(notification: *mut c_void) {
        // SAFETY: a reference that is never given up, since this thread may not use the runtime's heap.
        unsafe { &*notification.cast::<Notification>() }
            .complete
            .store(true, SeqCst);
    }
    // SAFETY: null or the caller's event.
    unsafe {
        let Some(notification) = Notification::of(event) else {
            return request(event);
        };
        let mut ours = *event;
        ours.sigev_value.sival_ptr = Arc::into_raw(notification.clone()) as *mut c_void;
        *(&raw mut ours).byte_add(FUNCTION).cast::<Function>() = completes;
        let status = request(&ours);
        if status == 0 {
            notification.begin(t);
        }
        status
    }
}

/// Makes a request for the operations of these control blocks.
pub unsafe fn by_blocks(
    t: &Thread,
    blocks: impl Iterator<Item = *mut aiocb>,
    request: impl FnOnce(&Thread) -> i32,
) -> i32 {
    // SAFETY: the caller's control blocks, which it leaves alone until they are complete.
    let silence = |block: *mut aiocb| unsafe {
        let notification = Notification::of(&raw const (*block).aio_sigevent)?;
        (*block).aio_sigevent.sigev_notify = SIGEV_NONE;
        Some((block, notification))
    };
    let silenced: Vec<_> = blocks.filter_map(silence).collect();
    // Nobody learns of a completion before its block is known here.
    t.keep.update(|old| old + 1);
    let status = request(t);
    t.keep.update(|old| old - 1);
    SILENCED.borrow_mut().extend(silenced.iter().cloned());
    if status == 0 {
        silenced.into_iter().for_each(|(_, notification)| notification.begin(t));
    } else {
        collect();
    }
    status
}

/// Gives the control blocks that are complete back as they were; to be called before the program learns of one.
pub fn collect() {
    let mut silenced = core::mem::take(&mut *SILENCED.borrow_mut());
    for (block, notification) in silenced.extract_if(.., |(block, _)| !asynchronous::is_in_progress(*block)) {
        // SAFETY: the program still takes it to be in use.
        unsafe { (*block).aio_sigevent.sigev_notify = SIGEV_THREAD };
        notification.complete.store(true, SeqCst);
    }
    *SILENCED.borrow_mut() = silenced;
}

impl Notification {
    unsafe fn of(event: *const sigevent) -> Option<Arc<Notification>> {
        // SAFETY: null or the caller's event.
        unsafe {
            let value = event
                .as_ref()
                .filter(|e| e.sigev_notify == SIGEV_THREAD)?
                .sigev_value
                .sival_ptr as usize;
            let function = (*event.byte_add(FUNCTION).cast::<Option<Function>>())?;
            Some(Arc::new(Notification {
                complete: AtomicBool::new(false),
                function,
                value,
            }))
        }
    }

    /// Starts the thread, which takes no signals.
    fn begin(self: Arc<Self>, t: &Thread) {
        crate::direct::unordered::stop("a SIGEV_THREAD notification");
        unmodelled::takes_real_time();
        let mask = t.mask.replace(u64::MAX);
        let mut thread = 0;
        // SAFETY: the reference goes to the thread.
        unsafe {
            if threads::pthread_create(&mut thread, null_mut(), notifies, Arc::into_raw(self) as *mut c_void) == 0 {
                threads::pthread_detach(thread);
            }
        }
        t.mask.set(mask);
    }
}

extern "C" fn notifies(notification: *mut c_void) -> *mut c_void {
    // SAFETY: from `begin`.
    let notification = unsafe { Arc::from_raw(notification.cast::<Notification>()) };
    while let Some(t) = me().filter(|_| !notification.complete.load(SeqCst)) {
        wait(t, Wait::Retry, Operation::External, NEVER);
        collect();
    }
    (notification.function)(notification.value as *mut c_void);
    null_mut()
}
