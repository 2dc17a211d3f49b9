//! Calls that change or ask for what the kernel keeps for everybody: names and attributes of files, contents that are
//! read past the stream, identifiers of System V, states of descriptors. Programs make locks of them (`link`, `mkdir`,
//! `bind`) and wait for one another by them (`access`, `FIONREAD`). They run as they are; whoever makes one counts as
//! told by the kernel, whether it succeeds or not.

use super::interpose;
use crate::base::bytes::c_string;
use crate::base::real::real;
use crate::detect::path_edges::{self, Look};
use crate::detect::{kernel_edges, kernel_order, observe};
use crate::os::file_changes::{self, Change};
use crate::os::{residue, usage};
use alloc::format;
use alloc::string::String;
use core::ffi::c_void;
use deadheat_model::ObjectKind;
use deadheat_wire::residue::Residue;
use deadheat_wire::usage::FileUse;
use libc::{AT_FDCWD, c_char, c_int, c_uint, c_ulong, iovec, off_t, size_t, ssize_t};

type Path = *const c_char;
type Buffer = *mut c_void;
type File = *mut c_void;

/// What follows `=>` says how the call uses a path.
macro_rules! looking {
    ($(fn $name:ident($($p:ident: $ty:ty),*) -> $r:ty => $use:ident($at:expr, $path:expr), $look:ident;)*) => { interpose! { $(
        fn $name(t; $($p: $ty),*) -> $r {
            super::library_calls::before_path();
            usage::file(FileUse::$use, $at, $path);
            path_edges::Path::new($at, $path).look_up(t, Look::$look);
            real!($name: fn($($ty),*) -> $r)($($p),*)
        } recorded { usage::file(FileUse::$use, $at, $path) }
    )* } };
}

looking! {
    fn access(path: Path, mode: c_int) -> c_int => Existence(AT_FDCWD, path), Permission;
    fn faccessat(directory: c_int, path: Path, mode: c_int, flags: c_int) -> c_int => Existence(directory, path), Permission;
    fn readlink(path: Path, buffer: *mut c_char, len: size_t) -> ssize_t => Existence(AT_FDCWD, path), Existence;
    fn readlinkat(directory: c_int, path: Path, buffer: *mut c_char, len: size_t) -> ssize_t
        => Existence(directory, path), Existence;
    fn statx(directory: c_int, path: Path, flags: c_int, mask: c_uint, status: Buffer) -> c_int
        => Status(directory, path), Status;
}

/// `$learn` is given the thread and the call's first argument.
macro_rules! told {
    ($learn:expr; $(fn $name:ident($first:ident: $first_type:ty $(, $p:ident: $ty:ty)*) -> $r:ty;)*) => { interpose! { $(
        fn $name(t; $first: $first_type $(, $p: $ty)*) -> $r {
            let result = real!($name: fn($first_type $(, $ty)*) -> $r)($first $(, $p)*);
            $learn(t, $first);
            result
        }
    )* } };
}

/// The thread has made a call that may have told it, or told others, of anything.
fn learn_anything<T>(t: &crate::thread::Thread, _: T) {
    kernel_order::lose_sight();
    observe::told(t.id, ObjectKind::Descriptor, None);
}

/// The thread has changed the length of a file.
fn truncate_file(t: &crate::thread::Thread, fd: c_int) {
    kernel_edges::contents(t, fd, true, || 0);
    kernel_edges::used(t, fd);
}

told! {
    kernel_edges::used;
    fn getpeername(fd: c_int, address: Buffer, len: Buffer) -> c_int;
    fn getsockname(fd: c_int, address: Buffer, len: Buffer) -> c_int;
    fn ioctl(fd: c_int, request: c_ulong, argument: Buffer) -> c_int;
    fn lseek(fd: c_int, offset: off_t, whence: c_int) -> off_t;
    fn lseek64(fd: c_int, offset: off_t, whence: c_int) -> off_t;
    fn setsockopt(fd: c_int, level: c_int, name: c_int, value: *const c_void, len: c_uint) -> c_int;
}

interpose! {
    fn getsockopt(t; fd: c_int, level: c_int, name: c_int, value: Buffer, len: Buffer) -> c_int {
        if (level, name) == (libc::SOL_SOCKET, libc::SO_PEERCRED) {
            crate::os::own_ids::need_real();
        }
        let result = real!(getsockopt: fn(c_int, c_int, c_int, Buffer, Buffer) -> c_int)(fd, level, name, value, len);
        kernel_edges::used(t, fd);
        result
    }
}

told! {
    truncate_file;
    fn ftruncate(fd: c_int, len: off_t) -> c_int;
    fn ftruncate64(fd: c_int, len: off_t) -> c_int;
}

told! {
    learn_anything;
    fn mq_getattr(queue: c_int, attributes: Buffer) -> c_int;
    fn mq_setattr(queue: c_int, new: Buffer, old: Buffer) -> c_int;
    fn msgctl(queue: c_int, command: c_int, buffer: Buffer) -> c_int;
    fn preadv2(fd: c_int, vector: *const iovec, count: c_int, offset: off_t, flags: c_int) -> ssize_t;
    fn preadv64v2(fd: c_int, vector: *const iovec, count: c_int, offset: off_t, flags: c_int) -> ssize_t;
    fn pwritev2(fd: c_int, vector: *const iovec, count: c_int, offset: off_t, flags: c_int) -> ssize_t;
    fn pwritev64v2(fd: c_int, vector: *const iovec, count: c_int, offset: off_t, flags: c_int) -> ssize_t;
    fn semctl(set: c_int, number: c_int, command: c_int, argument: Buffer) -> c_int;
    fn shmctl(segment: c_int, command: c_int, buffer: Buffer) -> c_int;
    fn umask(mask: c_uint) -> c_uint;
}

/// The same for calls that change files. The brackets say what a successful call has changed. What follows `=>`
/// records the use of more than the existence of those paths.
macro_rules! changing {
    ($(fn $name:ident($($p:ident: $ty:ty),*) -> $r:ty [$($change:ident($at:expr, $path:expr)),*] $(=> $uses:expr)?;)*) => { interpose! { $(
        fn $name(t; $($p: $ty),*) -> $r {
            super::library_calls::before_path();
            file_changes::attempt();
            $($uses;)?
            $(before(Change::$change, $at, $path);)*
            let watched: &mut [Option<path_edges::Watched>] = &mut [$(Some(path_edges::Path::new($at, $path).before_change())),*];
            let result = real!($name: fn($($ty),*) -> $r)($($p),*);
            $(match Change::$change {
                Change::Temporary => usage::temporary($path),
                _ => usage::file(FileUse::Existence, $at, $path),
            })*
            $(after(Change::$change, $path);)*
            $(if result as isize != -1 {
                file_changes::changed(Change::$change, $at, $path);
            })*
            // A named object of the machine has no path, and a stream that is opened again may be a standard one.
            if watched.is_empty() || stringify!($name).starts_with("freopen") {
                learn_anything(t, ());
            }
            watched.iter_mut().filter_map(Option::take).for_each(|path| path.after_change(t));
            result
        } recorded {
            $($uses;)?
            $(before(Change::$change, $at, $path);)*
            let result = real!($name: fn($($ty),*) -> $r)($($p),*);
            $(after(Change::$change, $path);)*
            return result;
        }
    )* } };
}

/// A call is about to make this change.
fn before(change: Change, directory: c_int, path: Path) {
    if !matches!(change, Change::Temporary) {
        usage::before_change(directory, path);
    }
}

/// A call has tried to make this change.
unsafe fn after(change: Change, path: Path) {
    if matches!(change, Change::Temporary) && !path.is_null() {
        // SAFETY: the template that the call has filled in.
        crate::os::invocation::note_temporary(unsafe { c_string(path) });
    }
}

changing! {
    fn creat(path: Path, mode: c_uint) -> c_int [Contents(AT_FDCWD, path)];
    fn creat64(path: Path, mode: c_uint) -> c_int [Contents(AT_FDCWD, path)];
    fn freopen(path: Path, mode: Path, file: File) -> File [Contents(AT_FDCWD, if_written(path, mode))]
        => usage::file(of_stream(mode), AT_FDCWD, path);
    fn freopen64(path: Path, mode: Path, file: File) -> File [Contents(AT_FDCWD, if_written(path, mode))]
        => usage::file(of_stream(mode), AT_FDCWD, path);
    fn link(from: Path, to: Path) -> c_int [Entry(AT_FDCWD, to)] => usage::file(FileUse::Tree, AT_FDCWD, from);
    fn linkat(from_directory: c_int, from: Path, to_directory: c_int, to: Path, flags: c_int) -> c_int
        [Entry(to_directory, to)] => usage::file(FileUse::Tree, from_directory, from);
    fn mkdir(path: Path, mode: c_uint) -> c_int [Entry(AT_FDCWD, path)];
    fn mkdirat(directory: c_int, path: Path, mode: c_uint) -> c_int [Entry(directory, path)];
    fn mkdtemp(template: Path) -> Path [Temporary(AT_FDCWD, template)];
    fn mkfifo(path: Path, mode: c_uint) -> c_int [Entry(AT_FDCWD, path)];
    fn mkfifoat(directory: c_int, path: Path, mode: c_uint) -> c_int [Entry(directory, path)];
    fn mkostemp(template: Path, flags: c_int) -> c_int [Temporary(AT_FDCWD, template)];
    fn mkostemp64(template: Path, flags: c_int) -> c_int [Temporary(AT_FDCWD, template)];
    fn mkostemps(template: Path, suffix: c_int, flags: c_int) -> c_int [Temporary(AT_FDCWD, template)];
    fn mkostemps64(template: Path, suffix: c_int, flags: c_int) -> c_int [Temporary(AT_FDCWD, template)];
    fn mkstemp(template: Path) -> c_int [Temporary(AT_FDCWD, template)];
    fn mkstemp64(template: Path) -> c_int [Temporary(AT_FDCWD, template)];
    fn mkstemps(template: Path, suffix: c_int) -> c_int [Temporary(AT_FDCWD, template)];
    fn mkstemps64(template: Path, suffix: c_int) -> c_int [Temporary(AT_FDCWD, template)];
    fn mq_unlink(name: Path) -> c_int [];
    fn remove(path: Path) -> c_int [Entry(AT_FDCWD, path)] => usage::file(FileUse::Contents, AT_FDCWD, path);
    fn rename(from: Path, to: Path) -> c_int [Entry(AT_FDCWD, from), Entry(AT_FDCWD, to)]
        => usage::file(FileUse::Tree, AT_FDCWD, from);
    fn renameat(from_directory: c_int, from: Path, to_directory: c_int, to: Path) -> c_int
        [Entry(from_directory, from), Entry(to_directory, to)] => usage::file(FileUse::Tree, from_directory, from);
    fn renameat2(from_directory: c_int, from: Path, to_directory: c_int, to: Path, flags: c_uint) -> c_int
        [Entry(from_directory, from), Entry(to_directory, to)] => usage::file(FileUse::Tree, from_directory, from);
    fn rmdir(path: Path) -> c_int [Entry(AT_FDCWD, path)] => usage::file(FileUse::Contents, AT_FDCWD, path);
    fn sem_unlink(name: Path) -> c_int [];
    fn shm_unlink(name: Path) -> c_int [];
    fn symlink(target: Path, path: Path) -> c_int [Entry(AT_FDCWD, path)]
        => usage::link_target(target, AT_FDCWD, path);
    fn symlinkat(target: Path, directory: c_int, path: Path) -> c_int [Entry(directory, path)]
        => usage::link_target(target, directory, path);
    fn truncate(path: Path, len: off_t) -> c_int [Contents(AT_FDCWD, path)]
        => usage::file(FileUse::Contents, AT_FDCWD, path);
    fn truncate64(path: Path, len: off_t) -> c_int [Contents(AT_FDCWD, path)]
        => usage::file(FileUse::Contents, AT_FDCWD, path);
    fn unlink(path: Path) -> c_int [Entry(AT_FDCWD, path)];
    fn unlinkat(directory: c_int, path: Path, flags: c_int) -> c_int [Entry(directory, path)];
}

/// The same for calls that open an object of the whole machine, with its name if other runs can open it too.
macro_rules! sharing {
    ($(fn $name:ident($($p:ident: $ty:ty),*) -> $r:ty, $object:expr;)*) => { interpose! { $(
        fn $name(t; $($p: $ty),*) -> $r {
            file_changes::attempt();
            if let Some(object) = $object {
                file_changes::shared(object);
            }
            let result = real!($name: fn($($ty),*) -> $r)($($p),*);
            learn_anything(t, ());
            result
        }
    )* } };
}

sharing! {
    fn mq_open(name: Path, flags: c_int, mode: c_uint, attributes: Buffer) -> c_int,
        Some(named("message queue ", name));
    fn msgget(key: c_int, flags: c_int) -> c_int, keyed(key);
    fn sem_open(name: Path, flags: c_int, mode: c_uint, value: c_uint) -> Buffer,
        Some(named("/dev/shm/sem.", name));
    fn semget(key: c_int, count: c_int, flags: c_int) -> c_int, keyed(key);
    fn shmget(key: c_int, size: size_t, flags: c_int) -> c_int, keyed(key);
}

/// # Safety
/// `name` is a C string.
unsafe fn named(prefix: &str, name: Path) -> String {
    // SAFETY: the caller's promise.
    let name = String::from_utf8_lossy(unsafe { c_string(name) });
    format!("{prefix}{}", name.trim_start_matches('/'))
}

fn keyed(key: c_int) -> Option<String> {
    (key != libc::IPC_PRIVATE).then(|| format!("System V key {key:#x}"))
}

interpose! {
    fn bind(t; fd: c_int, address: *const c_void, len: c_uint) -> c_int {
        crate::base::work::bind_socket();
        let result = real!(bind: fn(c_int, *const c_void, c_uint) -> c_int)(fd, address, len);
        let is_taken = result < 0 && crate::base::sys::errno() == libc::EADDRINUSE;
        let field = |number: usize| address.cast::<u16>().add(number).read_unaligned();
        if (result == 0 || is_taken) && matches!(field(0).into(), libc::AF_INET | libc::AF_INET6) {
            let port = u16::from_be(field(1));
            if is_taken && !crate::os::inside::own_network() {
                file_changes::shared(format!("port {port}"));
            }
            if (is_taken || port != 0 && !residue::reuses_ports(fd)) && residue::is_stream(fd) {
                residue::may_notice(Residue::Ports);
            }
        }
        crate::os::invocation::note_bound(fd);
        if result == 0 && i32::from(field(0)) == libc::AF_UNIX {
            path_edges::name_unknown(t);
        }
        observe::told(t.id, ObjectKind::Descriptor, None);
        result
    } recorded {
        let result = real!(bind: fn(c_int, *const c_void, c_uint) -> c_int)(fd, address, len);
        crate::os::invocation::note_bound(fd);
        return result;
    }
    fn shm_open(t; name: Path, flags: c_int, mode: c_uint) -> c_int {
        let is_openmp = c_string(name).starts_with(b"/__KMP_REGISTERED_LIB_");
        if !is_openmp && flags & (libc::O_ACCMODE | libc::O_CREAT) != libc::O_RDONLY {
            file_changes::attempt();
            file_changes::shared(named("/dev/shm/", name));
        }
        if !is_openmp {
            usage::path(FileUse::Contents, AT_FDCWD, named("/dev/shm/", name).as_bytes());
        }
        let result = real!(shm_open: fn(Path, c_int, c_uint) -> c_int)(name, flags, mode);
        // `libomp` removes this file only at a normal exit, and a hunt stops many runs before that.
        if result >= 0 && is_openmp {
            real!(shm_unlink: fn(Path) -> c_int)(name);
        }
        learn_anything(t, ());
        result
    }
}

/// # Safety
/// `mode` is null or a C string.
pub(super) unsafe fn writes(mode: Path) -> bool {
    // SAFETY: the caller's promise.
    !mode.is_null() && unsafe { c_string(mode) }.iter().any(|letter| b"wa+".contains(letter))
}

/// How a stream of this mode uses its file.
///
/// # Safety
/// As for [`writes`].
unsafe fn of_stream(mode: Path) -> FileUse {
    // SAFETY: the caller's promise.
    match !mode.is_null() && unsafe { c_string(mode) }.starts_with(b"w") {
        true => FileUse::Existence,
        false => FileUse::Contents,
    }
}

/// The path if a stream of this mode can write, else null.
///
/// # Safety
/// As for [`writes`].
unsafe fn if_written(path: Path, mode: Path) -> Path {
    // SAFETY: the caller's promise.
    if unsafe { writes(mode) } { path } else { core::ptr::null() }
}

macro_rules! opens {
    ($($name:ident),*) => { interpose! { $(
        fn $name(t; path: Path, mode: Path) -> File {
            // Python 3.14 collects garbage when the process has grown, and the runtime's own size depends on the kind of run.
            let is_hidden = crate::base::python::is_interpreter(t.frame.get().pc) && c_string(path) == b"/proc/self/status";
            let path = if is_hidden { c"".as_ptr() } else { path };
            super::library_calls::before_path();
            usage::file(of_stream(mode), AT_FDCWD, path);
            if writes(mode) {
                file_changes::attempt();
            }
            if !path.is_null() && super::random::is_device(c_string(path)) && !writes(mode) {
                return super::stdio::open_random(path);
            }
            let watched = path_edges::Path::new(AT_FDCWD, path).before_change();
            let result = real!($name: fn(Path, Path) -> File)(path, mode);
            if !result.is_null() {
                if writes(mode) {
                    kernel_order::stream_opened(libc::fileno(result.cast()));
                }
                file_changes::changed(Change::Contents, AT_FDCWD, if_written(path, mode));
            }
            watched.after_change(t);
            result
        } recorded {
            match !mode.is_null() && c_string(mode).iter().any(|letter| b"r+".contains(letter)) {
                true => usage::file(of_stream(mode), AT_FDCWD, path),
                false => usage::before_change(AT_FDCWD, path),
            }
        }
    )* } };
}

opens!(fopen, fopen64);
