//! Tracks the lifetimes of Python objects, and the conflicts between borrowed references and the changes that invalidate them.
//!
//! Only an object that an extension has used by a borrowing function has scheduling points, so Python code by itself has none.

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::base::objects;
use crate::detect::observe;
use crate::direct::quarantine;
use crate::memory::{heap, python_frames};
use crate::sched::state;
use crate::sched::token::point;
use crate::thread::table;
use alloc::string::String;
use core::ffi::{CStr, c_char};
use deadheat_model::{ObjectKind, Operation};
use deadheat_wire::python::Label;
use hashbrown::HashSet;

const PYTHON_OBJECT_KIND: ObjectKind = ObjectKind::PythonObject;

/// The addresses of the Python objects that extensions have used through a function that borrows a reference.
static OBJECTS_USED_BY_EXTENSIONS: Held<HashSet<u64, FixedState>> = Held::new(HashSet::with_hasher(FixedState));

hook! {
    fn dh_python_use(_t; object: u64) {
        if table::live() > 1 {
            OBJECTS_USED_BY_EXTENSIONS.borrow_mut().insert(object);
            point(Operation::Acquire(PYTHON_OBJECT_KIND, objects::object(object)));
        }
    }
    fn dh_python_change(_t; object: u64) {
        let is_used = OBJECTS_USED_BY_EXTENSIONS.borrow().contains(&object);
        if is_used {
            point(Operation::Release(PYTHON_OBJECT_KIND, objects::object(object)));
        }
    }
    fn dh_python_dies(_t; object: u64) {
        let was_used = OBJECTS_USED_BY_EXTENSIONS.borrow_mut().remove(&object);
        if was_used {
            point(Operation::Release(PYTHON_OBJECT_KIND, objects::object(object)));
        }
    }
    fn dh_python_allocated(_t; start: u64, size: u64) {
        observe::forget(start, size);
    }
    fn dh_python_created(t; object: u64, size: u64, type_name: *const c_char, type_size: u64) {
        // SAFETY: a type's name.
        let name = unsafe { CStr::from_ptr(type_name) }.to_bytes();
        let pc = python_frames::intern_pseudo_address([name, &[]], type_size, || Label::Type {
            name: String::from_utf8_lossy(name).into_owned(),
            size: type_size,
        });
        python_frames::hash_object_address(object);
        observe::destroyed(object, size);
        observe::allocated_within(t.id, Frame { pc, frame: 0, stack: 0 }, object, size, || size);
        state::progress();
    }
    fn dh_python_freed(t; object: u64, size: u64) -> u64 {
        heap::freed(t.id, quarantine::stack_of(t.frame.get()), object);
        quarantine::keep_foreign(object, size)
    }
    fn dh_python_reused(_t; object: u64) {
        quarantine::release_foreign(object);
    }
}
