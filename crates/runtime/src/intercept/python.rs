//! The hooks called by the launcher of Python programs, which knows the interpreter's version. `deadheat/python/hooks.h` describes them.
//!
//! The interpreter is not instrumented, and its own calls are no scheduling points. These hooks model what it does instead.

/// Defines hooks for the Python launcher: `hook! { fn NAME(thread; arguments…) -> type { … } }`. In a thread that the scheduler does not
/// control, a hook does nothing and returns the default value.
macro_rules! hook {
    ($(fn $name:ident($t:ident; $($p:ident: $ty:ty),*) $(-> $r:ty)? $body:block)*) => { $(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($p: $ty),*) $(-> $r)? {
            let Some($t) = crate::sched::running::me() else { return Default::default() };
            $t.frame.set(crate::memory::python_frames::extension_caller_frame(crate::base::frames::frame!()));
            $body
        }
    )* };
}

pub mod gil;
mod locks;
mod objects;

use crate::base::python::{INTERPRETER, PythonInterpreterInfo};
use crate::base::{report, settings};
use crate::direct::unordered;
use crate::memory::stacks;
use crate::sched::token;
use crate::thread::table;
use deadheat_wire::python::{self, Label};
use deadheat_wire::record::Record;

hook! {
    fn dh_python_attach(_t; interpreter: *const PythonInterpreterInfo) -> bool {
        // SAFETY: the launcher's structure.
        let interpreter = unsafe { *interpreter };
        INTERPRETER.set(interpreter);
        stacks::rules_changed();
        // Stack walks call the interpreter, so its code cannot be trapped.
        unordered::stop(python::INTERPRETER_DISPLAY_NAME);
        report::write(&Record::Label(interpreter.gil, Label::Gil));
        true
    }
    fn dh_python_selected_test(t; buffer: *mut u8, capacity: usize) -> usize {
        // The launcher asks for the length first.
        if capacity == 0 {
            crate::events::before_test_reads_plan(t);
        }
        let Some(plan) = settings::plan() else { return 0 };
        // The tests of a suite share the start-up, so none of them is charged for it.
        crate::base::work::reset();
        token::bound(plan.hang_yields, plan.extension.ending);
        let node = python::selected(&plan.values).unwrap_or_default();
        // SAFETY: the launcher's buffer.
        unsafe { core::ptr::copy_nonoverlapping(node.as_ptr(), buffer, node.len().min(capacity)) };
        node.len()
    }
    fn dh_python_variable(_t; name: *const u8, length: usize) {
        // SAFETY: the launcher's bytes.
        crate::os::usage::record_env_variable_read(unsafe { core::slice::from_raw_parts(name, length) });
    }
    fn dh_python_loop(_t;) {
        if table::live() > 1 {
            token::yield_spin(None);
        }
    }
}

#[unsafe(no_mangle)]
extern "C" fn dh_python_is_threaded() -> bool {
    table::me_unsettled().is_some() && table::all().count() > 1
}
