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
/// See the module.
pub const PLAN: &str = "plan";
/// See the module.
pub const HEADER: &str = "header";
/// See the module.
pub const COPIES: &str = "copies";
/// See the module.
pub const INVOCATIONS: &str = "invocations";
/// The file with an encoded [`Command`].
pub const COMMAND: &str = "command";
/// The file with what the program got on standard input. It is locked while it grows.
pub const STDIN: &str = "stdin";
/// The record file of an observed run.
pub const RECORD: &str = "record";
/// The size of that file, which is sparse.
pub const RECORD_SIZE: u64 = 256 << 20;
/// The start of the name of a [`PathState`].
pub const PATH: &str = "path-";
/// The most bytes that are kept of a file or of standard input. One more shows that there were too many.
pub const MAX_BYTES: u64 = 64 << 20;
/// The most paths that one process records.
pub const MAX_PATHS: u32 = 10_000;

/// The names of empty files that say what a program did. Those that end in a dash are followed by a number.
pub mod marker {
    /// It created a thread that was not observed.
    pub const THREADS: &str = "threads";
    /// It bound a stream socket to the address with this key.
    pub const BOUND: &str = "bound-";
    /// It accepted a connection at the address with this key.
    pub const ACCEPTED: &str = "accepted-";
    /// It connected to the address with this key.
    pub const CONNECTED: &str = "connected-";
    /// It exited. The number is the process id times 256, plus the status.
    pub const EXITED: &str = "exited-";
    /// At its exit, its standard input was a file that it had not advanced in.
    pub const STDIN_UNREAD: &str = "stdin-unread";
    /// An argument names a pipe.
    pub const PIPE: &str = "pipe";
    /// It used too many paths, or something could not be written.
    pub const LOST: &str = "lost";
    /// The runtime refused to observe the process with this id, which then ran natively.
    pub const REFUSED: &str = "refused-";
}

/// How a program was started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// The id of the nearest invocation among its ancestors; 0 if there is none.
    pub parent: u32,
    /// Its process id.
    pub process: u32,
    /// Nanoseconds since the epoch.
    pub started: u64,
    /// The executable.
    pub file: Vec<u8>,
    /// The [`version`] of that file. There is a copy of it if the command has made it.
    pub version: u64,
    /// The working directory.
    pub directory: Vec<u8>,
    /// The arguments, with the program's name.
    pub arguments: Vec<Vec<u8>>,
    /// The environment, as `NAME=VALUE`.
    pub environment: Vec<Vec<u8>>,
    /// The device and inode of its standard output, unless that is a device itself.
    pub stdout: Option<(u64, u64)>,
}

impl Command {
    /// The contents of its file.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).unwrap_or_default()
    }

    /// None if the file is cut short.
    pub fn decode(bytes: &[u8]) -> Option<Command> {
        postcard::from_bytes(bytes).ok()
    }
}

/// What was at a path when a program first used it. Its file has these fields, then the path and a NUL. After that come the
/// target of a symbolic link, or the entries of a directory that was read, as `getdents64` returns them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PathState {
    /// Whether the program went on to read it in this state. For a file, there is then a copy unless it is too large.
    pub is_read: bool,
    /// The file's type and permissions; 0 if there was none.
    pub mode: u32,
    /// Its size.
    pub size: u64,
    /// Its [`version`].
    pub version: u64,
}

impl PathState {
    /// The length of its encoding.
    pub const SIZE: usize = 21;
    /// The program has created it with a random name, so it is no input.
    pub const TEMPORARY: PathState = PathState {
        is_read: true,
        mode: 0,
        size: 0,
        version: 0,
    };

    /// Its first byte is `is_read`.
    pub fn encode(self) -> [u8; PathState::SIZE] {
        let mut bytes = [self.is_read.into(); PathState::SIZE];
        bytes[1..5].copy_from_slice(&self.mode.to_le_bytes());
        bytes[5..13].copy_from_slice(&self.size.to_le_bytes());
        bytes[13..].copy_from_slice(&self.version.to_le_bytes());
        bytes
    }

    /// The state at the start of these bytes, and the rest of them.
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

/// The soft limit of `RLIMIT_LOCKS` under a command. Linux does not enforce that limit, and every child inherits it. So it
/// leads to the directory also where the environment was cleared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The process id of the tool.
    pub tool: u32,
    /// The tool's descriptor of the directory.
    pub descriptor: u32,
    /// The id of the nearest invocation among the process and its ancestors; 0 if there is none.
    pub invocation: u32,
}

impl Mark {
    /// The largest id of a process or an invocation.
    pub const MAX_ID: u32 = (1 << 22) - 1;
    const MAX_DESCRIPTOR: u32 = (1 << 12) - 1;
    const MAGIC: u64 = 0x63;

    /// The limit. A descriptor that does not fit leads nowhere.
    pub fn encode(self) -> u64 {
        let place = u64::from(self.tool) << 12 | u64::from(self.descriptor.min(Mark::MAX_DESCRIPTOR));
        Mark::MAGIC << 56 | place << 22 | u64::from(self.invocation)
    }

    /// None for an ordinary limit.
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
