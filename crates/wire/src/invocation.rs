//! What the programs that a test command starts record about themselves, in a directory that the tool has made.
//!
//! | path | written by | contents |
//! |---|---|---|
//! | [`PLAN`] | the tool | the plan of observed runs; its time of change is when the command began |
//! | [`HEADER`] | the tool | the first bytes of their record files |
//! | [`COPIES`]`/VERSION` | any program | the contents of one version of a file |
//! | [`INVOCATIONS`]`/ID/` | one program | [`COMMAND`], [`STDIN`], [`RECORD`], a [`PathState`] for each path, and empty [`marker`] files |
//!
//! Numbers in names are 16 hexadecimal digits. The directory lasts for one command, so the layout needs no version.

use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The environment variable that names the directory.
pub const VARIABLE: &str = "DEADHEAT_COMMAND";
/// The file with the plan for the observed runs. The tool writes it, and its modification time is when the test command began.
pub const PLAN: &str = "plan";
/// The file with the first bytes of each observed run's record file. The tool writes it.
pub const HEADER: &str = "header";
/// The directory in which programs save copies of files, each named by the file's version.
pub const COPIES: &str = "copies";
/// The directory that has one subdirectory for each program that the test command started, named by the invocation's id.
pub const INVOCATIONS: &str = "invocations";
/// The file with an encoded [`Command`].
pub const COMMAND: &str = "command";
/// The file with the program's standard input. It is locked while it grows.
pub const STDIN: &str = "stdin";
/// The record file of an observed run.
pub const RECORD: &str = "record";
/// The size of an observed run's record file, which is sparse.
pub const RECORD_SIZE: u64 = 256 << 20;
/// The prefix of the name of each file that holds a [`PathState`].
pub const PATH: &str = "path-";
/// The maximum number of bytes that are kept of a file or of standard input. One further byte is kept to show that the limit was exceeded.
pub const MAX_BYTES: u64 = 64 << 20;
/// The maximum number of paths that one process records.
pub const MAX_PATHS: u32 = 10_000;

/// The names of empty files that say what a program did. Those that end in a dash are followed by a number.
pub mod marker {
    /// The program created a thread that was not observed.
    pub const THREADS: &str = "threads";
    /// The program bound a stream socket. The number after the dash identifies the address.
    pub const BOUND: &str = "bound-";
    /// The program accepted a connection. The number after the dash identifies the address.
    pub const ACCEPTED: &str = "accepted-";
    /// The program connected a socket. The number after the dash identifies the address.
    pub const CONNECTED: &str = "connected-";
    /// The program exited. The number after the dash is the process id times 256, plus the exit status.
    pub const EXITED: &str = "exited-";
    /// When the program exited, its standard input was a file whose position had not advanced.
    pub const STDIN_UNREAD: &str = "stdin-unread";
    /// An argument of the program names a pipe.
    pub const PIPE: &str = "pipe";
    /// The recording is incomplete: the program used too many paths, or something could not be written.
    pub const LOST: &str = "lost";
    /// The runtime refused to observe a process, which then ran natively. The number after the dash is its process id.
    pub const REFUSED: &str = "refused-";
}

/// How a program was started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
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

impl Command {
    /// Encodes the command as the contents of an invocation's `command` file.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).unwrap_or_default()
    }

    /// Decodes the contents of an invocation's `command` file. Returns `None` if the file is truncated.
    pub fn decode(bytes: &[u8]) -> Option<Command> {
        postcard::from_bytes(bytes).ok()
    }
}

/// The state of a path when a program first used it. On disk, these fields are followed by the path and a NUL. After that comes the target
/// of a symbolic link, or the entries of a directory that was read, as `getdents64` returns them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PathState {
    /// Whether the program went on to read the path in this state. For a file, a copy is then kept unless it is too large.
    pub is_read: bool,
    /// The file's type and permissions; 0 if no file existed at the path.
    pub mode: u32,
    /// The size of the file in bytes.
    pub size: u64,
    /// The [`version`] of the file, which changes whenever the file does.
    pub version: u64,
}

impl PathState {
    /// The length in bytes of an encoded `PathState`.
    pub const SIZE: usize = 21;
    /// The state of a file that the program created with a random name, and that is therefore no input.
    pub const TEMPORARY: PathState = PathState {
        is_read: true,
        mode: 0,
        size: 0,
        version: 0,
    };

    /// Encodes the state. The first byte is `is_read`.
    pub fn encode(self) -> [u8; PathState::SIZE] {
        let mut bytes = [self.is_read.into(); PathState::SIZE];
        bytes[1..5].copy_from_slice(&self.mode.to_le_bytes());
        bytes[5..13].copy_from_slice(&self.size.to_le_bytes());
        bytes[13..].copy_from_slice(&self.version.to_le_bytes());
        bytes
    }

    /// Decodes the state at the start of `bytes`, and returns it with the remaining bytes.
    pub fn decode(bytes: &[u8]) -> Option<(PathState, &[u8])> {
        let (is_read, rest) = bytes.split_first()?;
        let (mode, rest) = rest.split_first_chunk()?;
        let (size, rest) = rest.split_first_chunk()?;
        let (version, rest) = rest.split_first_chunk()?;
        let state = PathState {
            is_read: *is_read != 0,
            mode: u32::from_le_bytes(*mode),
            size: u64::from_le_bytes(*size),
            version: u64::from_le_bytes(*version),
        };
        Some((state, rest))
    }
}

/// A 64-bit FNV-1a hash.
pub fn hash(bytes: impl IntoIterator<Item = u8>) -> u64 {
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    bytes.into_iter().fold(0xcbf2_9ce4_8422_2325, mix)
}

/// A number that changes whenever a file does. `changed` is its `ctime` in nanoseconds.
pub fn version(device: u64, inode: u64, size: u64, changed: u64) -> u64 {
    hash([device, inode, size, changed].into_iter().flat_map(u64::to_le_bytes))
}

/// A reference to the recording directory of a test command, stored in the soft limit of `RLIMIT_LOCKS`. Linux does not enforce that limit,
/// and every child inherits it, so a program finds the directory even if its environment was cleared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The process id of the tool.
    pub tool: u32,
    /// The tool's file descriptor of the recording directory.
    pub descriptor: u32,
    /// The id of the nearest invocation among the process and its ancestors; 0 if there is none.
    pub invocation: u32,
}

impl Mark {
    /// The largest id of a process or an invocation.
    pub const MAX_ID: u32 = (1 << 22) - 1;
    const MAX_DESCRIPTOR: u32 = (1 << 12) - 1;
    const MAGIC: u64 = 0x63;

    /// Encodes the mark as a value for `RLIMIT_LOCKS`. If the descriptor is too large to fit, the result does not lead to the directory.
    pub fn encode(self) -> u64 {
        let place = u64::from(self.tool) << 12 | u64::from(self.descriptor.min(Mark::MAX_DESCRIPTOR));
        Mark::MAGIC << 56 | place << 22 | u64::from(self.invocation)
    }

    /// Decodes a value of `RLIMIT_LOCKS`. Returns `None` for an ordinary limit that holds no mark.
    pub fn decode(limit: u64) -> Option<Mark> {
        (limit >> 56 == Mark::MAGIC).then_some(Mark {
            tool: (limit >> 34) as u32 & Mark::MAX_ID,
            descriptor: (limit >> 22) as u32 & Mark::MAX_DESCRIPTOR,
            invocation: limit as u32 & Mark::MAX_ID,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_keeps_the_largest_ids_and_an_unlimited_limit_is_none() {
        let mark = Mark {
            tool: Mark::MAX_ID,
            descriptor: 7,
            invocation: Mark::MAX_ID - 1,
        };
        assert_eq!(Mark::decode(mark.encode()), Some(mark));
        assert_eq!(Mark::decode(u64::MAX), None);
    }
}
