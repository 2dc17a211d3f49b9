//! stdio. `flockfile` is kept in the model only: taken for real it would make other threads block inside
//! libc. Once a program has used it, calls that lock their stream by themselves wait for that lock first.
//! Calls that read wait for the descriptor when the buffer is empty and it is a pipe, socket or
//! terminal; what libc reads beyond its first fill blocks with the token held.

use super::interpose;
use crate::base::frames::frame;
use crate::base::frames::frame_at;
use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::base::sys::{c_result, sys};
use crate::detect::kernel_edges::told;
use crate::detect::{observe, statements};
use crate::os::descriptors::file_type;
use crate::sched::readiness::until_ready;
use crate::sched::running::me;
use crate::sched::state;
use crate::sched::token::{point, wait};
use crate::thread::wait::Wait;
use crate::thread::{NEVER, Thread};
use alloc::boxed::Box;
use core::arch::global_asm;
use core::cell::Cell;
use core::ffi::{CStr, c_void};
use core::sync::atomic::{AtomicBool, AtomicI32, AtomicUsize, Ordering::Relaxed};
use deadheat_model::{LockMode, ObjectKind, Operation};
use deadheat_wire::object::{STANDARD_INPUT, STANDARD_OUTPUT};
use hashbrown::HashMap;
use libc::{c_char, c_int, c_uint};

type File = *mut c_void;

const READ_POINTER: usize = 8;
const READ_END: usize = 16;
const DESCRIPTOR: usize = 112;

/// A file's lock in the model: a word that is zero when free, as waiting needs it, owner and count.
struct FileLock {
    word: AtomicI32,
    owner: Cell<u32>,
    count: Cell<u32>,
}

static LOCKS: Held<HashMap<u64, &'static FileLock, FixedState>> = Held::new(HashMap::with_hasher(FixedState));

/// Whether there are any.
static ANY_LOCK: AtomicBool = AtomicBool::new(false);

/// Makes the functions that write to a stream report each call, as they do once a stream has been locked.
pub fn see_every_call() {
    ANY_LOCK.store(true, Relaxed);
}

fn lock_of(file: File) -> &'static FileLock {
    ANY_LOCK.store(true, Relaxed);
    let fresh = || {
        &*Box::leak(Box::new(FileLock {
            word: AtomicI32::new(0),
            owner: Cell::new(0),
            count: Cell::new(0),
        }))
    };
    LOCKS.borrow_mut().entry(file as u64).or_insert_with(fresh)
}

fn take(t: &Thread, lock: &FileLock) -> bool {
    let free = lock.word.load(Relaxed) == 0;
    if free || lock.owner.get() == t.id.0 {
        lock.word.store(1, Relaxed);
        lock.owner.set(t.id.0);
        lock.count.set(if free { 1 } else { lock.count.get() + 1 });
        return true;
    }
    false
}

/// Locks a file for the calling thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn flockfile(file: File) {
    let Some(t) = me() else {
        // SAFETY: the real function.
        return unsafe { crate::base::real::real!(flockfile: fn(File) -> ())(file) };
    };
    t.frame.set(frame!());
    point(Operation::Continue);
    lock(t, file);
}

fn lock(t: &Thread, file: File) {
    let lock = lock_of(file);
    while !take(t, lock) {
        wait(
            t,
            Wait::Lock(ObjectKind::Stream, &raw const lock.word as u64),
            Operation::Continue,
            NEVER,
        );
    }
    if lock.count.get() == 1 {
        observe::acquired(t.id, ObjectKind::Stream, file as u64, LockMode::Write);
    }
    state::progress();
}

/// Gives a file back.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn funlockfile(file: File) {
    let Some(t) = me() else {
        // SAFETY: the real function.
        return unsafe { crate::base::real::real!(funlockfile: fn(File) -> ())(file) };
    };
    t.frame.set(frame!());
    unlock(t, file);
    point(Operation::Continue);
}

fn unlock(t: &Thread, file: File) {
    let lock = lock_of(file);
    if lock.owner.get() == t.id.0 && lock.count.get() > 0 {
        lock.count.update(|count| count - 1);
        if lock.count.get() == 0 {
            observe::released(t.id, ObjectKind::Stream, file as u64, LockMode::Write);
            lock.word.store(0, Relaxed);
        }
    }
}

/// A call locks the file and gives it back, with no scheduling point between.
fn pass_lock(t: &Thread, file: File) {
    if LOCKS.borrow().contains_key(&(file as u64)) {
        lock(t, file);
        unlock(t, file);
    }
}

/// Waits until reading from the file will not block at once.
unsafe fn before_read(t: &Thread, file: File) {
    // SAFETY: glibc's FILE.
    let (next, end, fd) = unsafe {
        let at = |offset: usize| *file.byte_add(offset).cast::<usize>();
        (
            at(READ_POINTER),
            at(READ_END),
            *file.byte_add(DESCRIPTOR).cast::<c_int>(),
        )
    };
    if next < end || fd < 0 || super::files::is_random(fd) {
        return;
    }
    if !matches!(file_type(fd), libc::S_IFIFO | libc::S_IFSOCK | libc::S_IFCHR) {
        match crate::detect::kernel_order::is_followed() {
            true => _ = crate::detect::kernel_edges::contents(t, fd, false, || 0),
            false => observe::told(t.id, ObjectKind::Descriptor, None),
        }
        return;
    }
    point(Operation::External);
    until_ready(t, fd, libc::POLLIN);
    told(t, fd);
}

macro_rules! readers {
    ($(fn $name:ident($($p:ident: $ty:ty),*) -> $r:ty, $file:expr $(, items of $size:ident)?;)*) => { interpose! { $(
        fn $name(t; $($p: $ty),*) -> $r {
            if !stringify!($name).ends_with("_unlocked") && stringify!($name) != "__uflow" {
                pass_lock(t, $file);
            }
            before_read(t, $file);
            let result = crate::base::real::real!($name: fn($($ty),*) -> $r)($($p),*);
            $(crate::base::work::stream_read(result * $size);)?
            result
        }
    )* } };
}

unsafe extern "C" {
    static stdin: File;
    static stdout: File;
}

/// The next sites of the calling thread that a [stream's lock covers](crate::detect::stream_locks) belong to a call on this stream.
#[unsafe(no_mangle)]
extern "C" fn dh_uses_stream(stream: u64) -> u64 {
    let Some(t) = crate::thread::table::me_unsettled() else { return stream };
    // SAFETY: these are variables of the C library, and no other thread is running.
    let file = unsafe {
        match stream {
            STANDARD_INPUT => stdin as u64,
            STANDARD_OUTPUT => stdout as u64,
            file => file,
        }
    };
    // Run 2 must not skip an access that it has only seen under another stream's lock.
    if t.stream.replace(file) != file && statements::MOMENT.get() != 0 {
        statements::refresh();
    }
    stream
}

readers! {
    fn fgets(line: *mut c_char, room: c_int, file: File) -> *mut c_char, file;
    fn __fgets_chk(line: *mut c_char, size: usize, room: c_int, file: File) -> *mut c_char, file;
    fn fgets_unlocked(line: *mut c_char, room: c_int, file: File) -> *mut c_char, file;
    fn fgetc(file: File) -> c_int, file;
    fn getc(file: File) -> c_int, file;
    fn getc_unlocked(file: File) -> c_int, file;
    fn fgetwc(file: File) -> c_uint, file;
    fn getwc(file: File) -> c_uint, file;
    fn getwchar() -> c_uint, stdin;
    fn fgetws(line: *mut i32, room: c_int, file: File) -> *mut i32, file;
    fn getchar() -> c_int, stdin;
    fn getchar_unlocked() -> c_int, stdin;
    fn fread(items: *mut c_void, size: usize, count: usize, file: File) -> usize, file, items of size;
    fn __fread_chk(items: *mut c_void, room: usize, size: usize, count: usize, file: File) -> usize, file, items of size;
    fn fread_unlocked(items: *mut c_void, size: usize, count: usize, file: File) -> usize, file, items of size;
    fn getline(line: *mut *mut c_char, room: *mut usize, file: File) -> isize, file;
    fn getdelim(line: *mut *mut c_char, room: *mut usize, end: c_int, file: File) -> isize, file;
    fn __getdelim(line: *mut *mut c_char, room: *mut usize, end: c_int, file: File) -> isize, file;
    fn __uflow(file: File) -> c_int, file;
}

/// Opens a stream of the run's random bytes, which the C library would read from the device itself. Its descriptor gives them too.
///
/// # Safety
/// The path is terminated.
pub(super) unsafe fn open_random(device: *const c_char) -> File {
    unsafe extern "C" fn read(_: usize, buffer: *mut c_void, len: usize) -> usize {
        // SAFETY: the stream's buffer.
        unsafe { super::random::fill(buffer, len) };
        len
    }
    unsafe extern "C" fn close(fd: usize) -> c_int {
        super::files::note(fd as c_int, false);
        // SAFETY: the stream's own descriptor.
        unsafe { c_result(sys!(libc::SYS_close, fd)) as c_int }
    }
    #[repr(C)]
    struct Callbacks([*const (); 4]);
    let callbacks = Callbacks([read as _, core::ptr::null(), core::ptr::null(), close as _]);
    // SAFETY: the caller's path, and a field of glibc's FILE that it does not use for such a stream.
    unsafe {
        let fd = c_result(sys!(libc::SYS_open, device, libc::O_RDONLY, 0i32));
        if fd < 0 {
            return core::ptr::null_mut();
        }
        super::files::note(fd as c_int, true);
        let file = crate::base::real::real!(fopencookie: fn(isize, *const c_char, Callbacks) -> File)(fd, c"r".as_ptr(), callbacks);
        if !file.is_null() {
            *file.byte_add(DESCRIPTOR).cast::<c_int>() = fd as c_int;
        }
        file
    }
}

/// A cookie's functions.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct Functions([usize; 4]);

interpose! {
    // Its functions are the program's own, and run under the lock that each call in libc takes, which is not seen.
    fn fopencookie(_t; cookie: *mut c_void, mode: *const c_char, functions: Functions) -> File {
        crate::direct::unordered::stop("fopencookie");
        crate::base::real::real!(fopencookie: fn(*mut c_void, *const c_char, Functions) -> File)(cookie, mode, functions)
    }
    fn fdopen(_t; fd: c_int, mode: *const c_char) -> File {
        if super::kernel_state::writes(mode) {
            crate::detect::kernel_order::stream_opened(fd);
        }
        crate::base::real::real!(fdopen: fn(c_int, *const c_char) -> File)(fd, mode)
    }
    fn ftrylockfile(t; file: File) -> c_int {
        point(Operation::Continue);
        let lock = lock_of(file);
        if !take(t, lock) {
            return libc::EBUSY;
        }
        if lock.count.get() == 1 {
            observe::acquired(t.id, ObjectKind::Stream, file as u64, LockMode::Write);
        }
        0
    }
}

/// Called by the forwarders below with their frame: waits if need be, and sees to it that `real` has the function's address.
/// A null file is the standard one.
unsafe extern "C" fn before_call(file: File, reads: bool, name: *const c_char, real: &AtomicUsize, base: u64) {
    if let Some(t) = me().filter(|_| reads || ANY_LOCK.load(Relaxed)) {
        t.frame.set(frame_at(base));
        // SAFETY: the caller's file, or a standard one.
        unsafe {
            let errno = *libc::__errno_location();
            super::library_calls::enter(t, if reads { "fscanf" } else { "fprintf" });
            *libc::__errno_location() = errno;
            let standard = if reads { stdin } else { stdout };
            let file = if file.is_null() { standard } else { file };
            pass_lock(t, file);
            if reads {
                before_read(t, file);
            }
        }
    }
    if real.load(Relaxed) == 0 {
        // SAFETY: a literal below; `%m` prints this thread's `errno`.
        unsafe {
            let errno = *libc::__errno_location();
            real.store(crate::base::real::resolve(CStr::from_ptr(name)), Relaxed);
            *libc::__errno_location() = errno;
        }
    }
}

/// Functions that may be variadic: registers are kept, the real function is jumped to; by those that write at once, as long
/// as no file was locked. `$file` is the operand that holds the file.
macro_rules! forwarders {
    ($(reads: $reads:literal, file: $file:literal, $($name:literal)*;)*) => { $($( global_asm!(
        concat!(".globl ", $name), concat!(".type ", $name, ",@function"), concat!($name, ":"), ".cfi_startproc",
        ".pushsection .bss", ".balign 8", concat!(".Lreal_", $name, ": .zero 8"), ".popsection",
        ".if {reads} == 0",
        "cmp byte ptr [rip + {any}], 0", "jne 772f",
        concat!("cmp qword ptr [rip + .Lreal_", $name, "], 0"), "jne 773f",
        ".endif",
        "772: push rbp", ".cfi_def_cfa_offset 16", ".cfi_offset rbp, -16", "mov rbp, rsp", ".cfi_def_cfa_register rbp",
        "push rdi", "push rsi", "push rdx", "push rcx", "push r8", "push r9", "push rax", "sub rsp, 136",
        ".irp n, 0, 1, 2, 3, 4, 5, 6, 7", r"movups [rsp + 16 * \n], xmm\n", ".endr",
        concat!("mov rdi, ", $file), "mov esi, {reads}", "lea rdx, [rip + 771f]",
        concat!("lea rcx, [rip + .Lreal_", $name, "]"), "mov r8, rbp", "call {before}",
        ".irp n, 0, 1, 2, 3, 4, 5, 6, 7", r"movups xmm\n, [rsp + 16 * \n]", ".endr",
        "add rsp, 136", "pop rax", "pop r9", "pop r8", "pop rcx", "pop rdx", "pop rsi", "pop rdi",
        "pop rbp", ".cfi_def_cfa rsp, 8", ".cfi_restore rbp",
        concat!("773: jmp qword ptr [rip + .Lreal_", $name, "]"), ".cfi_endproc",
        concat!("771: .asciz \"", $name, "\""),
        reads = const $reads as u8, any = sym ANY_LOCK, before = sym before_call,
    ); )*)* };
}

forwarders! {
    reads: true, file: "0", "scanf" "__isoc99_scanf" "vscanf" "__isoc99_vscanf" "__isoc23_scanf" "__isoc23_vscanf";
    reads: true, file: "rdi", "fscanf" "__isoc99_fscanf" "vfscanf" "__isoc99_vfscanf" "__isoc23_fscanf" "__isoc23_vfscanf";
    reads: false, file: "0", "printf" "vprintf" "__printf_chk" "__vprintf_chk" "puts" "putchar";
    reads: false, file: "rdi", "fprintf" "vfprintf" "__fprintf_chk" "__vfprintf_chk";
    reads: false, file: "rsi", "fputs" "fputc" "putc";
    reads: false, file: "rcx", "fwrite";
}
