//! Calls that list directories or resolve paths inside the C library. They only record the path.

use super::interpose;
use crate::base::real::real;
use crate::os::usage;
use core::ffi::c_void;
use deadheat_wire::usage::FileUse;
use libc::{AT_FDCWD, c_char, c_int, size_t};

type Path = *const c_char;
type Pointer = *mut c_void;

macro_rules! using {
    ($(fn $name:ident($path:ident $(, $p:ident: $ty:ty)*) -> $r:ty => $use:ident;)*) => { interpose! { $(
        fn $name(_t; $path: Path $(, $p: $ty)*) -> $r {
            usage::file(FileUse::$use, AT_FDCWD, $path);
            real!($name: fn(Path $(, $ty)*) -> $r)($path $(, $p)*)
        } recorded { usage::file(FileUse::$use, AT_FDCWD, $path) }
    )* } };
}

using! {
    fn chdir(path) -> c_int => Existence;
    fn opendir(path) -> Pointer => Contents;
    fn realpath(path, resolved: Pointer) -> Pointer => Existence;
    fn __realpath_chk(path, resolved: Pointer, size: size_t) -> Pointer => Existence;
    fn scandir(path, entries: Pointer, filter: Pointer, compare: Pointer) -> c_int => Contents;
    fn scandir64(path, entries: Pointer, filter: Pointer, compare: Pointer) -> c_int => Contents;
}
