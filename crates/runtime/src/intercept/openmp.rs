//! OpenMP: the runtime is the tool (OMPT) that LLVM's `libomp` reports its synchronisation to.
//!
//! In a plain run a tool that declines ends the library's search, or it would load `libarcher`, since we export `__tsan_init`.
//! Tools of the user's own come first in any run.

mod regions;
mod work_sharing;

use crate::base::held::Shared;
use crate::base::real::real;
use crate::direct::unordered;
use crate::sched::{running, token};
use crate::thread::table;
use core::cell::Cell;
use core::ffi::{CStr, c_char, c_int, c_uint, c_void};

/// Defaults of controlled runs, each with the variables that must be unset. Idle threads sleep instead of spinning, and
/// the team's size does not depend on the machine.
const DEFAULTS: [(&[&CStr], &CStr); 3] = [
    (&[c"KMP_BLOCKTIME"], c"0"),
    (&[c"OMP_NUM_THREADS"], c"3"),
    (
        &[c"KMP_AFFINITY", c"OMP_PROC_BIND", c"OMP_PLACES", c"GOMP_CPU_AFFINITY"],
        c"disabled",
    ),
];
/// `ompt_set_sometimes`. Lower answers mean that a callback is never made.
const SOMETIMES: c_int = 3;

/// Whether the library reports to us.
static ATTACHED: Shared<Cell<bool>> = Shared::cell(false);

/// The code at this address creates a thread. If that is a library which does not report to us, its order is unknown.
pub fn creates_thread(caller: u64) {
    if !ATTACHED.get() && crate::base::system_libraries::is_openmp(caller) {
        unordered::stop("libomp without its tool interface");
    }
}

/// The process is about to exit. The library's destructor spins without a yield until its workers are idle, so they run first.
pub fn before_exit() {
    const MOST_YIELDS: u32 = 200;
    let Some(t) = running::me().filter(|_| ATTACHED.get()) else {
        return;
    };
    for _ in 0..MOST_YIELDS {
        if !table::threads().any(|other| other.id != t.id && other.enabled(crate::os::clock::now())) {
            break;
        }
        token::give_way(t);
    }
}

static LISTENS: Tool = Tool {
    initialize: attach,
    finalize: ends,
    data: 0,
};

extern "C" fn attach(look_up: *const c_void, _: c_int, _: *mut c_void) -> c_int {
    type LookUp = unsafe extern "C" fn(*const c_char) -> *const c_void;
    type SetCallback = unsafe extern "C" fn(c_int, *const c_void) -> c_int;
    // SAFETY: the interface gives these functions these types.
    unsafe {
        let look_up = core::mem::transmute::<*const c_void, LookUp>(look_up);
        let set = core::mem::transmute::<*const c_void, Option<SetCallback>>(look_up(c"ompt_set_callback".as_ptr()));
        let memory = look_up(c"ompt_get_task_memory".as_ptr());
        if let (Some(set), Some(memory)) = (
            set,
            core::mem::transmute::<*const c_void, Option<regions::TaskMemory>>(memory),
        ) {
            let mut callbacks = regions::callbacks(memory).into_iter();
            ATTACHED.set(callbacks.all(|(event, callback)| set(event, callback) >= SOMETIMES));
            for (event, callback) in work_sharing::callbacks() {
                set(event, callback);
            }
        }
    }
    1
}

/// The default of a variable that is not set, if the code at this address asks for it and is `libgomp`'s.
pub fn default_of(name: &[u8], caller: u64) -> Option<&'static CStr> {
    let value = match name {
        b"GOMP_SPINCOUNT" => c"0",
        b"OMP_NUM_THREADS" => DEFAULTS[1].1,
        _ => return None,
    };
    table::me_unsettled()?;
    crate::prebuilt::with_library(caller, |library| library.name.contains("/libgomp"))?.then_some(value)
}

/// The library reads its settings after it has looked for a tool.
fn set_defaults() {
    for (names, value) in DEFAULTS {
        // SAFETY: C strings.
        unsafe {
            if names.iter().all(|name| libc::getenv(name.as_ptr()).is_null()) {
                real!(setenv: fn(*const c_char, *const c_char, c_int) -> c_int)(names[0].as_ptr(), value.as_ptr(), 0);
            }
        }
    }
}

/// `ompt_start_tool_result_t`.
#[repr(C)]
pub struct Tool {
    initialize: extern "C" fn(*const c_void, c_int, *mut c_void) -> c_int,
    finalize: extern "C" fn(*mut c_void),
    data: u64,
}

static DECLINES: Tool = Tool {
    initialize: declines,
    finalize: ends,
    data: 0,
};

extern "C" fn declines(_: *const c_void, _: c_int, _: *mut c_void) -> c_int {
    0
}

extern "C" fn ends(_: *mut c_void) {}

type Start = unsafe extern "C" fn(c_uint, *const c_char) -> *const Tool;

/// Asked by an OpenMP library at its start.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ompt_start_tool(version: c_uint, library: *const c_char) -> *const Tool {
    if table::active() {
        set_defaults();
    }
    // SAFETY: the next function of this name, which has this type; the caller's arguments.
    unsafe {
        let next = crate::base::real::find(c"ompt_start_tool");
        if next != 0 {
            let tool = core::mem::transmute::<usize, Start>(next)(version, library);
            if !tool.is_null() {
                return tool;
            }
        }
        if !libc::getenv(c"OMP_TOOL_LIBRARIES".as_ptr()).is_null() {
            return core::ptr::null();
        }
    }
    if table::active() { &LISTENS } else { &DECLINES }
}
