//! Handles the start of a recorded program: saves its command line, and decides whether it runs natively or observed by the runtime.

use super::{File, Name, attach, descriptor_status, invocation, mark, own_file, paths, status, stdin};
use crate::base::bytes::c_string;
use crate::base::held::Shared;
use crate::base::images;
use crate::base::sys::{getpid, sys};
use crate::os::launches;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_wire::invocation::{self as layout, Command, Mark, marker};
use deadheat_wire::plan::{PLAN_VARIABLE, RECORD_VARIABLE};
use libc::c_char;

type Strings = *const *const c_char;

/// The largest stack limit for an observed run. With a larger one, the kernel puts mappings at addresses that have no shadow memory.
const MAX_STACK: u64 = 1 << 30;

/// The arguments and the environment of an observed process, until the program's own code runs.
static STARTING: Shared<Cell<Option<(Strings, Strings)>>> = Shared::cell(None);

/// # Safety
/// `list` is a list of C strings that ends in a null pointer.
unsafe fn strings<'a>(list: Strings) -> impl Iterator<Item = &'a [u8]> {
    // SAFETY: the caller's promise.
    (0..).map_while(move |n| unsafe { (!(*list.add(n)).is_null()).then(|| c_string(*list.add(n))) })
}

fn value<'a>(variable: &'a [u8], name: &str) -> Option<&'a [u8]> {
    variable.strip_prefix(name.as_bytes())?.strip_prefix(b"=")
}

fn file_in(directory: &Name, name: &str) -> Name {
    directory.clone().push(name).clone()
}

fn exists(path: &Name) -> bool {
    status(libc::AT_FDCWD, path.as_ptr(), 0).is_some()
}

/// The recording directory of the test command that this process runs under, if any.
fn command_directory(named: Option<&[u8]>, mark: Option<Mark>) -> Option<Name> {
    let mut directory = Name::EMPTY;
    match (named, mark) {
        (Some(path), _) => _ = directory.push(path),
        (None, Some(mark)) => {
            let mut link = Name::EMPTY;
            link.push("/proc/")
                .decimal(mark.tool)
                .push("/fd/")
                .decimal(mark.descriptor);
            // SAFETY: a path with its end, and a buffer with its length.
            directory.fill(|to, room| unsafe { sys!(libc::SYS_readlink, link.as_ptr(), to, room) })?;
        }
        (None, None) => return None,
    }
    directory.push("/");
    exists(&file_in(&directory, layout::INVOCATIONS)).then_some(directory)
}

fn invocation_directory(command: &Name, id: u32) -> Name {
    file_in(command, layout::INVOCATIONS)
        .push("/")
        .hex(id.into())
        .push("/")
        .clone()
}

/// Makes the directory of a new invocation, and returns its id.
fn new_invocation(command: &Name) -> Option<u32> {
    let ids = (0..Mark::MAX_ID).map(|n| (getpid() as u32 + n) % Mark::MAX_ID + 1);
    let make = |id: u32| {
        let path = invocation_directory(command, id);
        // SAFETY: a path with its end.
        (id, unsafe { sys!(libc::SYS_mkdir, path.as_ptr(), 0o700) })
    };
    let (id, result) = ids.map(make).find(|(_, result)| *result != -(libc::EEXIST as isize))?;
    (result == 0).then_some(id)
}

/// Called when a process starts without a plan. Records it if it runs under a test command, and does not return if it is to be observed.
///
/// # Safety
/// The lists are the dynamic loader's, and no code of the program has run.
pub unsafe fn begin(arguments: Strings, environment: Strings) {
    let [soft, hard] = launches::limits();
    let inherited = Mark::decode(soft);
    // SAFETY: the caller's promise.
    let named = unsafe { strings(environment) }.find_map(|variable| value(variable, layout::VARIABLE));
    let Some(command) = command_directory(named, inherited) else {
        return;
    };
    let parent = inherited.map_or(0, |mark| mark.invocation);
    let of_parent = invocation_directory(&command, parent);
    if exists(file_in(&of_parent, marker::REFUSED).hex(getpid() as u64)) {
        return attach(command, of_parent);
    }
    let Some(id) = new_invocation(&command) else { return };
    attach(command.clone(), invocation_directory(&command, id));
    let is_marked = inherited.is_some_and(|mark| {
        let limits = [Mark { invocation: id, ..mark }.encode(), hard];
        // SAFETY: a buffer of ours.
        unsafe { sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_LOCKS, &raw const limits, 0usize) == 0 }
    });
    // SAFETY: the caller's promise.
    let own = unsafe { describe(parent, arguments, environment) };
    if let Ok(file) = File::create(&own_file(layout::COMMAND, None)) {
        file.write(&own.encode());
    }
    stdin::record();
    let is_pipe = |argument: &[u8]| {
        status(libc::AT_FDCWD, argument.as_ptr(), 0).is_some_and(|file| file.st_mode & libc::S_IFMT == libc::S_IFIFO)
    };
    let is_inherited = |argument: &[u8]| {
        let number = argument
            .strip_prefix(b"/dev/fd/")
            .or(argument.strip_prefix(b"/proc/self/fd/"));
        number.is_some_and(|number| !matches!(number, [b'0'..=b'2']))
    };
    // SAFETY: as above.
    let mut words = unsafe { strings(arguments) };
    let names_pipe = words.any(|word| is_inherited(word) || is_pipe(word) && !word.starts_with(b"/dev/std"));
    if names_pipe {
        mark(marker::PIPE, None);
    }
    if is_marked && (names_pipe || may_have_peers()) {
        // SAFETY: as above.
        unsafe { observe(arguments, environment) };
    }
}

/// # Safety
/// As for [`begin`].
unsafe fn describe(parent: u32, arguments: Strings, environment: Strings) -> Command {
    let path = |bytes: &[u8]| bytes.iter().copied().chain([0]).collect::<Vec<u8>>();
    let file = launches::link_target("/proc/self/exe\0");
    let began = status(libc::AT_FDCWD, file_in(&invocation().command, layout::PLAN).as_ptr(), 0);
    let version = status(libc::AT_FDCWD, c"/proc/self/exe".as_ptr().cast(), 0).map_or(0, |executable| {
        let version = paths::version(&executable);
        // A program that the command has built may be gone or rebuilt before it is hunted.
        if began.is_some_and(|began| paths::changed(&executable) >= paths::changed(&began)) {
            paths::keep_copy(path(&file).as_ptr(), version, u32::MAX.into());
        }
        version
    });
    let stdout = descriptor_status(1).filter(|file| file.st_mode & libc::S_IFMT != libc::S_IFCHR);
    // SAFETY: the caller's promise.
    let [arguments, environment] =
        [arguments, environment].map(|list| unsafe { strings(list) }.map(Vec::from).collect());
    Command {
        parent,
        process: getpid() as u32,
        started: invocation().started,
        file,
        version,
        directory: launches::link_target("/proc/self/cwd\0"),
        arguments,
        environment,
        stdout: stdout.map(|file| (file.st_dev, file.st_ino)),
    }
}

/// Whether instrumented code may be a server, or a client with threads.
fn may_have_peers() -> bool {
    let starts_thread =
        |name: &&str| ["pthread_create", "thrd_create"].contains(name) || name.contains("_M_start_thread");
    let has_peers = |imports: &[&str]| {
        imports.contains(&"listen") || imports.contains(&"connect") && imports.iter().any(starts_thread)
    };
    let is_instrumented =
        |image: &images::Image| image.name.is_empty() || image.imports.contains(&"dh_register_module");
    images::loaded()
        .iter()
        .any(|image| is_instrumented(image) && has_peers(&image.imports))
}

/// Starts the program again in this process, under the command's plan. Returns if that fails.
///
/// # Safety
/// As for [`begin`].
unsafe fn observe(arguments: Strings, environment: Strings) {
    let (command, path) = (&invocation().command, own_file(layout::RECORD, None));
    let header = File::open(file_in(command, layout::HEADER).as_ptr(), libc::O_RDONLY);
    let (Ok(header), Ok(record)) = (header, File::create(&path)) else {
        return;
    };
    record.copy_from(header.0, 0, layout::RECORD_SIZE);
    let variable = |name: &str, path: &Name| [name.as_bytes(), b"=", path.as_bytes(), b"\0"].concat();
    let added = [
        variable(PLAN_VARIABLE, &file_in(command, layout::PLAN)),
        variable(RECORD_VARIABLE, &path),
    ];
    let mut stack = [0_u64; 2];
    // SAFETY: buffers of ours, and the caller's lists.
    unsafe {
        sys!(libc::SYS_ftruncate, record.0, layout::RECORD_SIZE);
        sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_STACK, 0usize, &raw mut stack);
        stack[0] = stack[0].min(MAX_STACK);
        sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_STACK, &raw const stack, 0usize);
        sys!(libc::SYS_personality, libc::ADDR_NO_RANDOMIZE);
        restart(arguments, strings(environment).chain(added.iter().map(Vec::as_slice)));
    }
}

/// Executes this program again. Returns if that fails.
///
/// # Safety
/// `arguments` is a list of C strings, and a NUL follows each variable.
unsafe fn restart<'a>(arguments: Strings, variables: impl Iterator<Item = &'a [u8]>) {
    let variables: Vec<*const u8> = variables.map(<[u8]>::as_ptr).chain([core::ptr::null()]).collect();
    // The process would be named `exe` if it were started through the link.
    let file = [launches::link_target("/proc/self/exe\0"), [0].into()].concat();
    // SAFETY: the caller's promise.
    unsafe { sys!(libc::SYS_execve, file.as_ptr(), arguments, variables.as_ptr()) };
}

/// Resumes the recording in a process that was restarted under the plan for observed runs. `record` is the path of its record file.
pub fn attach_observed(record: &[u8], arguments: Strings, environment: Strings) {
    let above = |levels: usize| {
        let mut directory = Name::EMPTY;
        let path = record.rsplitn(levels + 1, |byte| *byte == b'/').last();
        directory.push(path.unwrap_or_default()).push("/").clone()
    };
    attach(above(3), above(1));
    STARTING.set(Some((arguments, environment)));
}

/// Notes that the program's own code is about to run, after which the process can no longer be restarted natively.
pub fn has_started() {
    STARTING.set(None);
}

/// Called when the runtime cannot control this process. An observed process whose own code has not run yet is restarted natively, since the
/// test command needs its result.
pub fn fall_back() {
    let Some((arguments, environment)) = STARTING.take() else {
        return;
    };
    mark(marker::REFUSED, Some(getpid() as u64));
    let is_kept = |variable: &&[u8]| {
        value(variable, PLAN_VARIABLE)
            .or(value(variable, RECORD_VARIABLE))
            .is_none()
    };
    crate::base::processor::release();
    // SAFETY: the dynamic loader's lists.
    unsafe { restart(arguments, strings(environment).filter(is_kept)) };
}
