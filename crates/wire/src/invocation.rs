//! What the programs that a test command starts record about themselves, in a directory that the tool has made.
//!
//! | path | written by | contents |
//! |---|---|---|
//! | [`PLAN_FILE_NAME`] | the tool | the plan of observed runs; its time of change is when the command began |
//! | [`RECORD_HEADER_FILE_NAME`] | the tool | the first bytes of their record files |
//! | [`FILE_COPIES_DIR_NAME`]`/VERSION` | any program | the contents of one version of a file |
//! | [`INVOCATIONS_DIR_NAME`]`/ID/` | one program | [`COMMAND_FILE_NAME`], [`STDIN_FILE_NAME`], [`RECORD_FILE_NAME`], a [`PathStateAtFirstUse`] for each path, and empty [`marker`] files |
//!
//! Numbers in names are 16 hexadecimal digits. The directory lasts for one command, so the layout needs no version.

use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The environment variable that names the directory in which the programs started by a test command record their invocations.
pub const RECORDING_DIR_ENV_VAR: &str = "DEADHEAT_COMMAND";
/// The file with the plan (the runtime's settings) for the programs that are observed while a test command runs. The tool writes it, and
/// its modification time is when the test command began.
pub const PLAN_FILE_NAME: &str = "plan";
/// The file with the header bytes with which each observed program begins its file of runtime records. The tool writes it.
pub const RECORD_HEADER_FILE_NAME: &str = "header";
/// The directory in which programs save copies of the files that they use. Each copy is named by a hash that changes whenever the file
/// does.
pub const FILE_COPIES_DIR_NAME: &str = "copies";
/// The directory that has one subdirectory for each program that the test command started, named by the invocation's id.
pub const INVOCATIONS_DIR_NAME: &str = "invocations";
/// The file that says how a program was started, as an encoded [`RecordedProgramStart`].
pub const COMMAND_FILE_NAME: &str = "command";
/// The file with the program's standard input. It is locked while it grows.
pub const STDIN_FILE_NAME: &str = "stdin";
/// The file to which the runtime appends its records while it observes a program under a test command.
pub const RECORD_FILE_NAME: &str = "record";
/// The size in bytes of the sparse file to which the runtime appends its records while it observes a program.
pub const RECORD_FILE_BYTES: u64 = 256 << 20;
/// The prefix of the name of each file that holds a [`PathStateAtFirstUse`].
pub const PATH_STATE_FILE_PREFIX: &str = "path-";
/// The maximum number of bytes that are kept of a file or of standard input. One further byte is kept to show that the limit was exceeded.
pub const MAX_SAVED_INPUT_BYTES: u64 = 64 << 20;
/// The maximum number of paths that one process records.
pub const MAX_RECORDED_PATHS: u32 = 10_000;

/// The names of empty files that say what a program did. Those that end in a dash are followed by a number.
pub mod marker {
    /// The name of the marker file which says that the program created a thread that the runtime did not observe.
    pub const CREATED_UNOBSERVED_THREAD: &str = "threads";
    /// The prefix of the marker file which says that the program bound a stream socket. The number after the dash identifies the address.
    pub const SOCKET_BOUND_PREFIX: &str = "bound-";
    /// The prefix of the marker file which says that the program accepted a connection. The number after the dash identifies the address.
    pub const CONNECTION_ACCEPTED_PREFIX: &str = "accepted-";
    /// The prefix of the marker file which says that the program connected a socket. The number after the dash identifies the address.
    pub const SOCKET_CONNECTED_PREFIX: &str = "connected-";
    /// The prefix of the marker file which says that the program exited. The number after the dash is the process id times 256, plus the
    /// exit status.
    pub const PROCESS_EXITED_PREFIX: &str = "exited-";
    /// The name of the marker file which says that, when the program exited, its standard input was a file whose position had not advanced.
    pub const STDIN_WAS_NOT_READ: &str = "stdin-unread";
    /// The name of the marker file which says that a command-line argument of the program names a pipe.
    pub const ARGUMENT_IS_PATH_OF_PIPE: &str = "pipe";
    /// The name of the marker file which says that the recording is incomplete: the program used too many paths, or something could not be
    /// written.
    pub const RECORDING_INCOMPLETE: &str = "lost";
    /// The prefix of the marker file which says that the runtime refused to observe a process, which then ran natively. The number after
    /// the dash is its process id.
    pub const OBSERVATION_REFUSED_PREFIX: &str = "refused-";
}

/// How a program was started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedProgramStart {
    /// The id of the nearest recorded invocation among the process's ancestors; 0 if there is none.
    pub parent: u32,
    /// The program's process id.
    pub process: u32,
    /// The time at which the program started, in nanoseconds since the Unix epoch.
    pub started: u64,
    /// The path of the executable.
    pub file: Vec<u8>,
    /// The [`version`] of the executable. A copy of the executable is kept if the test command has built it.
    pub version: u64,
    /// The working directory.
    pub directory: Vec<u8>,
    /// The arguments, with the program's name.
    pub arguments: Vec<Vec<u8>>,
    /// The environment, as `NAME=VALUE`.
    pub environment: Vec<Vec<u8>>,
    /// The device and inode of the program's standard output, unless that is a device itself.
    pub stdout: Option<(u64, u64)>,
}

impl RecordedProgramStart {
    /// Encodes the command as the contents of an invocation's `command` file.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).unwrap_or_default()
    }

    /// Decodes the contents of an invocation's `command` file. Returns `None` if the file is truncated.
    pub fn decode(bytes: &[u8]) -> Option<RecordedProgramStart> {
        postcard::from_bytes(bytes).ok()
    }
}

/// The state of a path when a program first used it. On disk, these fields are followed by the path and a NUL. After that comes the target
/// of a symbolic link, or the entries of a directory that was read, as `getdents64` returns them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PathStateAtFirstUse {
    /// Whether the program went on to read the path in this state. For a file, a copy is then kept unless it is too large.
    pub is_read: bool,
    /// The file's type and permissions; 0 if no file existed at the path.
    pub mode: u32,
    /// The size of the file in bytes.
    pub size: u64,
    /// The [`version`] of the file, which changes whenever the file does.
    pub version: u64,
}

impl PathStateAtFirstUse {
    /// The length in bytes of an encoded `PathStateAtFirstUse`.
    pub const ENCODED_BYTES: usize = 21;
    /// The state of a file that the program created with a random name, and that is therefore no input.
    pub const TEMPORARY_FILE: PathStateAtFirstUse = PathStateAtFirstUse {
        is_read: true,
        mode: 0,
        size: 0,
        version: 0,
    };

    /// Encodes the path's recorded state as a fixed number of bytes, of which the first is `is_read`.
    pub fn encode(self) -> [u8; PathStateAtFirstUse::ENCODED_BYTES] {
        let mut bytes = [self.is_read.into(); PathStateAtFirstUse::ENCODED_BYTES];
        bytes[1..5].copy_from_slice(&self.mode.to_le_bytes());
        bytes[5..13].copy_from_slice(&self.size.to_le_bytes());
        bytes[13..].copy_from_slice(&self.version.to_le_bytes());
        bytes
    }

    /// Decodes the state at the start of `bytes`, and returns it with the remaining bytes.
    pub fn decode(bytes: &[u8]) -> Option<(PathStateAtFirstUse, &[u8])> {
        let (is_read, rest) = bytes.split_first()?;
        let (mode, rest) = rest.split_first_chunk()?;
        let (size, rest) = rest.split_first_chunk()?;
        let (version, rest) = rest.split_first_chunk()?;
        let state = PathStateAtFirstUse {
            is_read: *is_read != 0,
            mode: u32::from_le_bytes(*mode),
            size: u64::from_le_bytes(*size),
            version: u64::from_le_bytes(*version),
        };
        Some((state, rest))
    }
}

/// A 64-bit FNV-1a hash.
pub fn fnv1a_hash(bytes: impl IntoIterator<Item = u8>) -> u64 {
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    bytes.into_iter().fold(0xcbf2_9ce4_8422_2325, mix)
}

/// A number that changes whenever a file does. `changed` is its `ctime` in nanoseconds.
pub fn file_version_hash(device: u64, inode: u64, size: u64, changed: u64) -> u64 {
    fnv1a_hash([device, inode, size, changed].into_iter().flat_map(u64::to_le_bytes))
}

/// A reference to the recording directory of a test command, stored in the soft limit of `RLIMIT_LOCKS`. Linux does not enforce that limit,
/// and every child inherits it, so a program finds the directory even if its environment was cleared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordingDirHandleInRlimit {
    /// The process id of the deadheat process that runs the test command.
    pub tool: u32,
    /// The tool's file descriptor of the recording directory.
    pub descriptor: u32,
    /// The id of the nearest recorded program start among the process and its ancestors; 0 if there is none.
    pub invocation: u32,
}

impl RecordingDirHandleInRlimit {
    /// The largest process id or invocation id (the number of a recorded program start) that fits into the encoded `RLIMIT_LOCKS` value.
    pub const MAX_PID_OR_INVOCATION_ID: u32 = (1 << 22) - 1;
    const MAX_ENCODABLE_FD: u32 = (1 << 12) - 1;
    const RLIMIT_MAGIC_BYTE: u64 = 0x63;

    /// Encodes this reference to the recording directory as a value for `RLIMIT_LOCKS`. If the descriptor is too large to fit, the result
    /// does not lead to the directory.
    pub fn to_rlimit_value(self) -> u64 {
        let place =
            u64::from(self.tool) << 12 | u64::from(self.descriptor.min(RecordingDirHandleInRlimit::MAX_ENCODABLE_FD));
        RecordingDirHandleInRlimit::RLIMIT_MAGIC_BYTE << 56 | place << 22 | u64::from(self.invocation)
    }

    /// Decodes the reference to the recording directory from a value of `RLIMIT_LOCKS`. Returns `None` for an ordinary limit that holds no
    /// such reference.
    pub fn from_rlimit_value(limit: u64) -> Option<RecordingDirHandleInRlimit> {
        (limit >> 56 == RecordingDirHandleInRlimit::RLIMIT_MAGIC_BYTE).then_some(RecordingDirHandleInRlimit {
            tool: (limit >> 34) as u32 & RecordingDirHandleInRlimit::MAX_PID_OR_INVOCATION_ID,
            descriptor: (limit >> 22) as u32 & RecordingDirHandleInRlimit::MAX_ENCODABLE_FD,
            invocation: limit as u32 & RecordingDirHandleInRlimit::MAX_PID_OR_INVOCATION_ID,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_keeps_the_largest_ids_and_an_unlimited_limit_is_none() {
        let mark = RecordingDirHandleInRlimit {
            tool: RecordingDirHandleInRlimit::MAX_PID_OR_INVOCATION_ID,
            descriptor: 7,
            invocation: RecordingDirHandleInRlimit::MAX_PID_OR_INVOCATION_ID - 1,
        };
        assert_eq!(
            RecordingDirHandleInRlimit::from_rlimit_value(mark.to_rlimit_value()),
            Some(mark)
        );
        assert_eq!(RecordingDirHandleInRlimit::from_rlimit_value(u64::MAX), None);
    }
}
