//! `dlopen`, `dlclose`, and `dl_iterate_phdr`, whose function runs under the loader's lock. That is a real one, so a
//! thread inside the loader (constructors run there) keeps the token at mere scheduling points, and other threads wait
//! for it in the model.

use super::interpose;
use crate::base::held::Shared;
use crate::base::images::Visitor;
use crate::base::real::real;
use crate::base::sys::sys;
use crate::base::{images, report};
use crate::detect::{observe, unseen};
use crate::memory::unwind;
use crate::os::usage;
use crate::sched::token::{point, wait};
use crate::sched::state;
use crate::site::registration;
use crate::thread::wait::Wait;
use crate::thread::{NEVER, Thread};
use alloc::format;
use alloc::vec::Vec;
use core::cell::Cell;
use core::ffi::c_void;
use core::ops::Range;
use core::sync::atomic::{AtomicI32, AtomicU32, Ordering::Relaxed};
use deadheat_model::{LockMode, ObjectKind, Operation};
use deadheat_wire::record::{Notice, Record};
use libc::{c_char, c_int};

/// Unloaded libraries whose addresses are kept free.
const MOST_KEPT_FREE: u32 = 1024;

/// Unloaded libraries so far.
static KEPT_FREE: Shared<Cell<u32>> = Shared::cell(0);
static BUSY: AtomicI32 = AtomicI32::new(0);
static OWNER: AtomicU32 = AtomicU32::new(u32::MAX);

/// Runs `call` inside the loader.
fn inside<R>(t: &Thread, call: impl FnOnce() -> R) -> R {
    point(Operation::External);
    let nested = OWNER.load(Relaxed) == t.id.0;
    while !nested && BUSY.load(Relaxed) != 0 {
        wait(
            t,
            Wait::Lock(ObjectKind::SpinLock, &raw const BUSY as u64),
            Operation::External,
            NEVER,
        );
    }
    BUSY.fetch_add(1, Relaxed);
    OWNER.store(t.id.0, Relaxed);
    let lock = &raw const BUSY as u64;
    if !nested {
        observe::acquired(t.id, ObjectKind::SpinLock, lock, LockMode::Write);
    }
    t.keep.update(|old| old + 1);
    let result = call();
    t.keep.update(|old| old - 1);
    if !nested {
        observe::released(t.id, ObjectKind::SpinLock, lock, LockMode::Write);
    }
    if BUSY.fetch_sub(1, Relaxed) == 1 {
        OWNER.store(u32::MAX, Relaxed);
    }
    result
}

/// Looks at what was loaded. `opened` is the bias of the file that was asked for.
fn rescan(opened: u64) {
    let images = images::loaded();
    crate::events::libraries_loaded(&images, opened);
    crate::memory::heap::forget_freed(&images::extents());
    super::new_delete::rebind();
    super::imports::bind();
    usage::relative_libraries();
    registration::attach_all();
    unwind::modules_changed();
    let opaque = crate::prebuilt::opaque(&images);
    let not_rewritten = crate::prebuilt::not_rewritten(&images, &opaque);
    if !not_rewritten.is_empty() {
        crate::os::inside::unseen_code();
    }
    unseen::add_libraries(&images, &opaque);
    // One note covers all libraries of a Python program.
    if !crate::base::python::is_on() {
        for library in not_rewritten {
            let why = "it was not built with deadheat".into();
            report::write(&Record::Notice(Notice::Unwatched { library, why }));
        }
    }
    state::progress();
}

/// The running thread creates a thread. If a library's constructor does so, that library is not known yet.
pub fn creates_thread(t: &Thread) {
    if OWNER.load(Relaxed) == t.id.0 {
        let images = images::loaded();
        unseen::add_libraries(&images, &crate::prebuilt::opaque(&images));
    }
}

/// Forgets what was unloaded since `before`: its sites, and what is known of its memory, since another
/// library may be loaded there.
fn unloaded(before: Vec<Range<u64>>) {
    let now = images::extents();
    let gone: Vec<Range<u64>> = before.into_iter().filter(|range| !now.contains(range)).collect();
    registration::detach(&gone);
    usage::lose_marks(|module| gone.iter().any(|range| range.contains(&module)));
    unwind::modules_changed();
    for range in gone {
        observe::unmapped(range.start, range.end - range.start);
        keep_free(range);
    }
}

/// Lets no other library be loaded where one was: an address stands for one place in the whole run, so that what is told
/// of it has the right name. It costs address space, of which there is enough, and a mapping each.
fn keep_free(range: Range<u64>) {
    const PAGE: u64 = 4096;
    let kept = KEPT_FREE.get() + 1;
    KEPT_FREE.set(kept);
    if kept > MOST_KEPT_FREE {
        if kept == MOST_KEPT_FREE + 1 {
            let text = format!(
                "more than {MOST_KEPT_FREE} libraries were unloaded: where others are loaded in their place, names may be those of the former"
            );
            report::write(&Record::Notice(Notice::Text(text)));
        }
        return;
    }
    let start = range.start / PAGE * PAGE;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | libc::MAP_FIXED_NOREPLACE;
    let len = range.end.next_multiple_of(PAGE) - start;
    // SAFETY: nothing is mapped there: else the call fails, and changes nothing.
    unsafe { sys!(libc::SYS_mmap, start, len, libc::PROT_NONE, flags, -1i32, 0usize) };
}

interpose! {
    fn dlopen(t; file: *const c_char, flags: c_int) -> *mut c_void {
        if !file.is_null() {
            crate::os::residue::may_notice(deadheat_wire::residue::Residue::Libraries);
            usage::library(file);
        }
        let caller = t.frame.get().pc;
        // SAFETY: the caller's arguments.
        let handle = inside(t, || unsafe { super::library_search::open_for(caller, file, flags) });
        if !handle.is_null() && !file.is_null() {
            // A handle is a `link_map`, which begins with the bias.
            rescan(*handle.cast());
        } else if flags & libc::RTLD_NOLOAD == 0 {
            usage::library_failed(file);
        }
        handle
    }
    fn dl_iterate_phdr(t; function: Visitor, data: *mut c_void) -> c_int {
        // SAFETY: the caller's function.
        inside(t, || unsafe { images::each(function, data) })
    }
    fn dlclose(t; handle: *mut c_void) -> c_int {
        inside(t, || {
            let before = images::extents();
            // SAFETY: the caller's handle.
            let result = unsafe { real!(dlclose: fn(*mut c_void) -> c_int)(handle) };
            unloaded(before);
            result
        })
    }
}
