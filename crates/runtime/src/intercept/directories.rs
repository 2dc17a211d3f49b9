//! Intercepts C library functions that list directories or resolve paths. Each call records the path, and counts as a look-up of it.

use super::interpose;
use crate::base::real::real;
use crate::detect::clocks;
use crate::detect::path_edges::{self, Look};
use crate::os::usage;
use core::ffi::c_void;
use deadheat_wire::usage::FileUse;
use libc::{AT_FDCWD, c_char, c_int, size_t};

type CPathPointer = *const c_char;
type VoidPointer = *mut c_void;

macro_rules! using {
    ($(fn $name:ident($path:ident $(, $p:ident: $ty:ty)*) -> $r:ty => $use:ident;)*) => { interpose! { $(
        fn $name(t; $path: CPathPointer $(, $p: $ty)*) -> $r {
            usage::file(FileUse::$use, AT_FDCWD, $path);
            if clocks::looks_for_unordered() {
                let look = if FileUse::$use == FileUse::Contents { Look::Status } else { Look::Existence };
                path_edges::Path::new(AT_FDCWD, $path).look_up(t, look);
            }
            real!($name: fn(CPathPointer $(, $ty)*) -> $r)($path $(, $p)*)
        } recorded { usage::file(FileUse::$use, AT_FDCWD, $path) }
    )* } };
}

using! {
    fn chdir(path) -> c_int => Existence;
    fn opendir(path) -> VoidPointer => Contents;
    fn realpath(path, resolved: VoidPointer) -> VoidPointer => Existence;
    fn __realpath_chk(path, resolved: VoidPointer, size: size_t) -> VoidPointer => Existence;
    fn scandir(path, entries: VoidPointer, filter: VoidPointer, compare: VoidPointer) -> c_int => Contents;
    fn scandir64(path, entries: VoidPointer, filter: VoidPointer, compare: VoidPointer) -> c_int => Contents;
}
