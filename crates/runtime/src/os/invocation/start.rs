//! Handles the start of a recorded program: saves its command line, and decides whether it runs natively or observed by the runtime.

use super::{
    RawFile, RecordingPath, create_marker_file, current_invocation, invocation_file_path, paths, start_recording_into,
    stat_at, stat_of_fd, stdin,
};
use crate::base::bytes::c_string;
use crate::base::held::Shared;
use crate::base::images;
use crate::base::sys::{getpid, sys};
use crate::os::launches;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_wire::invocation::{self as layout, RecordedProgramStart, RecordingDirHandleInRlimit, marker};
use deadheat_wire::plan::{PLAN_VARIABLE, RECORD_VARIABLE};
use libc::c_char;

type NullTerminatedCStrings = *const *const c_char;

/// The largest stack limit for a program that is restarted under the runtime's control. With a larger one, the kernel puts mappings at
/// addresses that have no shadow memory.
const MAX_STACK_LIMIT_BYTES: u64 = 1 << 30;

/// The arguments and the environment of a process that was restarted under the runtime's control. They are kept until the program's own
/// code runs, so that the process can be restarted natively.
static NATIVE_RESTART_ARGUMENTS: Shared<Cell<Option<(NullTerminatedCStrings, NullTerminatedCStrings)>>> =
    Shared::cell(None);

/// # Safety
/// `list` is a list of C strings that ends in a null pointer.
unsafe fn iterate_c_strings<'a>(list: NullTerminatedCStrings) -> impl Iterator<Item = &'a [u8]> {
    // SAFETY: the caller's promise.
    (0..).map_while(move |n| unsafe { (!(*list.add(n)).is_null()).then(|| c_string(*list.add(n))) })
}

fn value_if_variable_named<'a>(variable: &'a [u8], name: &str) -> Option<&'a [u8]> {
    variable.strip_prefix(name.as_bytes())?.strip_prefix(b"=")
}

fn join_path(directory: &RecordingPath, name: &str) -> RecordingPath {
    directory.clone().push(name).clone()
}

fn path_exists(path: &RecordingPath) -> bool {
    stat_at(libc::AT_FDCWD, path.as_ptr(), 0).is_some()
}

/// The recording directory of the test command that this process runs under, if any.
fn find_command_recording_directory(
    named: Option<&[u8]>,
    mark: Option<RecordingDirHandleInRlimit>,
) -> Option<RecordingPath> {
    let mut directory = RecordingPath::EMPTY;
    match (named, mark) {
        (Some(path), _) => _ = directory.push(path),
        (None, Some(mark)) => {
            let mut link = RecordingPath::EMPTY;
            link.push("/proc/")
                .push_decimal(mark.tool)
                .push("/fd/")
                .push_decimal(mark.descriptor);
            // SAFETY: a path with its end, and a buffer with its length.
            directory.fill_from_syscall(|to, room| unsafe { sys!(libc::SYS_readlink, link.as_ptr(), to, room) })?;
        }
        (None, None) => return None,
    }
    directory.push("/");
    path_exists(&join_path(&directory, layout::INVOCATIONS_DIR_NAME)).then_some(directory)
}

fn invocation_directory(command: &RecordingPath, id: u32) -> RecordingPath {
    join_path(command, layout::INVOCATIONS_DIR_NAME)
        .push("/")
        .push_hex(id.into())
        .push("/")
        .clone()
}

/// Makes the directory of a new invocation, and returns its id.
fn create_invocation_directory(command: &RecordingPath) -> Option<u32> {
    let ids = (0..RecordingDirHandleInRlimit::MAX_PID_OR_INVOCATION_ID)
        .map(|n| (getpid() as u32 + n) % RecordingDirHandleInRlimit::MAX_PID_OR_INVOCATION_ID + 1);
    let make = |id: u32| {
        let path = invocation_directory(command, id);
        // SAFETY: a path with its end.
        (id, unsafe { sys!(libc::SYS_mkdir, path.as_ptr(), 0o700) })
    };
    let (id, result) = ids.map(make).find(|(_, result)| *result != -(libc::EEXIST as isize))?;
    (result == 0).then_some(id)
}

/// Called when a process starts without a plan. If it runs under a test command, records its invocation. Does not return if the program is
/// restarted under the runtime's control, to be observed.
///
/// # Safety
/// The lists are the dynamic loader's, and no code of the program has run.
pub unsafe fn begin(arguments: NullTerminatedCStrings, environment: NullTerminatedCStrings) {
    let [soft, hard] = launches::read_rlimit_locks();
    let inherited = RecordingDirHandleInRlimit::from_rlimit_value(soft);
    // SAFETY: the caller's promise.
    let named = unsafe { iterate_c_strings(environment) }
        .find_map(|variable| value_if_variable_named(variable, layout::RECORDING_DIR_ENV_VAR));
    let Some(command) = find_command_recording_directory(named, inherited) else {
        return;
    };
    let parent = inherited.map_or(0, |mark| mark.invocation);
    let of_parent = invocation_directory(&command, parent);
    if path_exists(join_path(&of_parent, marker::OBSERVATION_REFUSED_PREFIX).push_hex(getpid() as u64)) {
        return start_recording_into(command, of_parent);
    }
    let Some(id) = create_invocation_directory(&command) else {
        return;
    };
    start_recording_into(command.clone(), invocation_directory(&command, id));
    let is_marked = inherited.is_some_and(|mark| {
        let limits = [
            RecordingDirHandleInRlimit { invocation: id, ..mark }.to_rlimit_value(),
            hard,
        ];
        // SAFETY: a buffer of ours.
        unsafe { sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_LOCKS, &raw const limits, 0usize) == 0 }
    });
    // SAFETY: the caller's promise.
    let own = unsafe { describe_invocation(parent, arguments, environment) };
    if let Ok(file) = RawFile::create_new(&invocation_file_path(layout::COMMAND_FILE_NAME, None)) {
        file.append_or_mark_recording_incomplete(&own.encode());
    }
    stdin::start_saving_stdin();
    let is_pipe = |argument: &[u8]| {
        stat_at(libc::AT_FDCWD, argument.as_ptr(), 0).is_some_and(|file| file.st_mode & libc::S_IFMT == libc::S_IFIFO)
    };
    let is_inherited = |argument: &[u8]| {
        let number = argument
            .strip_prefix(b"/dev/fd/")
            .or(argument.strip_prefix(b"/proc/self/fd/"));
        number.is_some_and(|number| !matches!(number, [b'0'..=b'2']))
    };
    // SAFETY: as above.
    let mut words = unsafe { iterate_c_strings(arguments) };
    let names_pipe = words.any(|word| is_inherited(word) || is_pipe(word) && !word.starts_with(b"/dev/std"));
    if names_pipe {
        create_marker_file(marker::ARGUMENT_IS_PATH_OF_PIPE, None);
    }
    if is_marked && (names_pipe || may_be_server_or_client()) {
        // SAFETY: as above.
        unsafe { reexec_with_runtime_enabled(arguments, environment) };
    }
}

/// # Safety
/// As for [`begin`].
unsafe fn describe_invocation(
    parent: u32,
    arguments: NullTerminatedCStrings,
    environment: NullTerminatedCStrings,
) -> RecordedProgramStart {
    let path = |bytes: &[u8]| bytes.iter().copied().chain([0]).collect::<Vec<u8>>();
    let file = launches::read_link_as_bytes("/proc/self/exe\0");
    let began = stat_at(
        libc::AT_FDCWD,
        join_path(&current_invocation().command_directory, layout::PLAN_FILE_NAME).as_ptr(),
        0,
    );
    let version = stat_at(libc::AT_FDCWD, c"/proc/self/exe".as_ptr().cast(), 0).map_or(0, |executable| {
        let version = paths::file_version_id(&executable);
        // A program that the command has built may be gone or rebuilt before it is hunted.
        if began.is_some_and(|began| paths::ctime_nanoseconds(&executable) >= paths::ctime_nanoseconds(&began)) {
            paths::save_file_copy(path(&file).as_ptr(), version, u32::MAX.into());
        }
        version
    });
    let stdout = stat_of_fd(1).filter(|file| file.st_mode & libc::S_IFMT != libc::S_IFCHR);
    // SAFETY: the caller's promise.
    let [arguments, environment] =
        [arguments, environment].map(|list| unsafe { iterate_c_strings(list) }.map(Vec::from).collect());
    RecordedProgramStart {
        parent,
        process: getpid() as u32,
        started: current_invocation().started,
        file,
        version,
        directory: launches::read_link_as_bytes("/proc/self/cwd\0"),
        arguments,
        environment,
        stdout: stdout.map(|file| (file.st_dev, file.st_ino)),
    }
}

/// Whether the program's instrumented code may be a server, or a client with threads, judged by the functions that it imports.
fn may_be_server_or_client() -> bool {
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

/// Executes the program again in this process, under the runtime's control with the test command's plan. Returns only if that fails.
///
/// # Safety
/// As for [`begin`].
unsafe fn reexec_with_runtime_enabled(arguments: NullTerminatedCStrings, environment: NullTerminatedCStrings) {
    let (command, path) = (
        &current_invocation().command_directory,
        invocation_file_path(layout::RECORD_FILE_NAME, None),
    );
    let header = RawFile::open(
        join_path(command, layout::RECORD_HEADER_FILE_NAME).as_ptr(),
        libc::O_RDONLY,
    );
    let (Ok(header), Ok(record)) = (header, RawFile::create_new(&path)) else {
        return;
    };
    record.append_from_fd(header.0, 0, layout::RECORD_FILE_BYTES);
    let variable = |name: &str, path: &RecordingPath| [name.as_bytes(), b"=", path.as_bytes(), b"\0"].concat();
    let added = [
        variable(PLAN_VARIABLE, &join_path(command, layout::PLAN_FILE_NAME)),
        variable(RECORD_VARIABLE, &path),
    ];
    let mut stack = [0_u64; 2];
    // SAFETY: buffers of ours, and the caller's lists.
    unsafe {
        sys!(libc::SYS_ftruncate, record.0, layout::RECORD_FILE_BYTES);
        sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_STACK, 0usize, &raw mut stack);
        stack[0] = stack[0].min(MAX_STACK_LIMIT_BYTES);
        sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_STACK, &raw const stack, 0usize);
        sys!(libc::SYS_personality, libc::ADDR_NO_RANDOMIZE);
        exec_self(
            arguments,
            iterate_c_strings(environment).chain(added.iter().map(Vec::as_slice)),
        );
    }
}

/// Executes this program again. Returns if that fails.
///
/// # Safety
/// `arguments` is a list of C strings, and a NUL follows each variable.
unsafe fn exec_self<'a>(arguments: NullTerminatedCStrings, variables: impl Iterator<Item = &'a [u8]>) {
    let variables: Vec<*const u8> = variables.map(<[u8]>::as_ptr).chain([core::ptr::null()]).collect();
    // The process would be named `exe` if it were started through the link.
    let file = [launches::read_link_as_bytes("/proc/self/exe\0"), [0].into()].concat();
    // SAFETY: the caller's promise.
    unsafe { sys!(libc::SYS_execve, file.as_ptr(), arguments, variables.as_ptr()) };
}

/// Resumes recording the invocation in a process that has restarted itself under the runtime's control. `record` is the path of its record
/// file.
pub fn attach_observed(record: &[u8], arguments: NullTerminatedCStrings, environment: NullTerminatedCStrings) {
    let above = |levels: usize| {
        let mut directory = RecordingPath::EMPTY;
        let path = record.rsplitn(levels + 1, |byte| *byte == b'/').last();
        directory.push(path.unwrap_or_default()).push("/").clone()
    };
    start_recording_into(above(3), above(1));
    NATIVE_RESTART_ARGUMENTS.set(Some((arguments, environment)));
}

/// Notes that the program's own code is about to run, after which the process can no longer be restarted natively.
pub fn has_started() {
    NATIVE_RESTART_ARGUMENTS.set(None);
}

/// Called when the runtime cannot control this process. If the process was restarted under control for a test command, and the program's
/// own code has not run yet, it is restarted natively, since the test command needs its result.
pub fn fall_back() {
    let Some((arguments, environment)) = NATIVE_RESTART_ARGUMENTS.take() else {
        return;
    };
    create_marker_file(marker::OBSERVATION_REFUSED_PREFIX, Some(getpid() as u64));
    let is_kept = |variable: &&[u8]| {
        value_if_variable_named(variable, PLAN_VARIABLE)
            .or(value_if_variable_named(variable, RECORD_VARIABLE))
            .is_none()
    };
    crate::base::processor::release();
    // SAFETY: the dynamic loader's lists.
    unsafe { exec_self(arguments, iterate_c_strings(environment).filter(is_kept)) };
}
