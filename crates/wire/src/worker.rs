//! What the tool and a worker say to each other. A worker makes runs in place (`runtime::in_place`).
//!
//! The tool asks a [server](crate::server) for a worker by a request whose input has an empty path. The server answers with the worker's
//! process id, or a negative number. The worker is a sibling of the server. That of a checkpoint keeps its command and its files.
//!
//! All its runs use the directory of that request. Both sides map the file [`MAILBOX_FILE`] there. It begins with a [`Mailbox`], and has the
//! command at [`COMMAND_AT`] and the plan at [`PLAN_AT`]. A command is the path of the standard input, and then the strings that a server gets.

use core::sync::atomic::{AtomicU32, AtomicU64};

/// The name of the shared file.
pub const MAILBOX_FILE: &str = "mailbox";
/// The offset of the command.
pub const COMMAND_AT: usize = 4096;
/// The offset of the plan.
pub const PLAN_AT: usize = 1 << 20;

/// The words that the two sides exchange. Each writes only while it has the turn.
#[derive(Debug)]
#[repr(C)]
pub struct Mailbox {
    /// A futex with the value [`WORKERS_TURN`] or [`TOOLS_TURN`].
    pub turn: AtomicU32,
    /// The flags of the request, and then those of the answer.
    pub flags: AtomicU32,
    /// Runs with the same key have the same start-up, and may begin with a snapshot at its end. Key 0 begins at the start of the program.
    pub key: AtomicU64,
    /// Runs with the same shared key differ only in their arguments until `main`, and may begin with a snapshot there. With 0 they do not.
    pub shared_key: AtomicU64,
    /// The length of the command.
    pub command_len: AtomicU32,
    /// The length of the plan.
    pub plan_len: AtomicU32,
    /// The status of the run as `waitpid` has it, or what a flag of the answer says.
    pub result: AtomicU64,
}

/// The worker is starting, or has a request.
pub const WORKERS_TURN: u32 = 0;
/// The worker has answered.
pub const TOOLS_TURN: u32 = 1;

/// The flags of a request.
pub mod request {
    /// The command differs from that of the last request.
    pub const NEW_COMMAND: u32 = 1;
    /// All memory is to be compared with the snapshot before the run.
    pub const CHECK: u32 = 2;
    /// Before the worker starts: it will make only one run, so it need not keep its memory.
    pub const ONE_RUN: u32 = 4;
    /// A fresh overlay may have been mounted on the working directory since the last request.
    pub const NEW_FILES: u32 = 8;
}

/// The flags of an answer.
pub mod answer {
    /// The worker ends now.
    pub const SPENT: u32 = 1;
    /// The run may have changed files or used the network.
    pub const OUTSIDE: u32 = 2;
    /// The start-up left state that no snapshot can hold. In a worker's first answer: the system allows no snapshots at all.
    pub const NO_SNAPSHOT: u32 = 4;
    /// The run has no result, because it had a key but did not come to the end of a start-up.
    pub const NO_START_UP: u32 = 8;
    /// The run has no result, because it needs a process of its own. The result is the number of a system call.
    pub const ABANDONED: u32 = 16;
    /// The check has failed. The result is an address.
    pub const DIFFERS: u32 = 32;
    /// The system does not support runs in place.
    pub const UNSUPPORTED: u32 = 64;
    /// The run was abandoned, perhaps because it has used its arguments before `main`. It may succeed without a shared key.
    pub const NEEDS_ARGUMENTS: u32 = 128;
}
