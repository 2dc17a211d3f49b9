//! The protocol between the tool and a worker: a process that makes many runs and restores its memory between them (`runtime::in_place`).
//!
//! The tool asks a [server](crate::server) for a worker by a request whose input has an empty path. The server answers with the worker's
//! process id, or a negative number. The worker is a sibling of the server. The worker of a checkpoint (a server that has already run the
//! program's start-up) keeps its command and its files.
//!
//! All runs of a worker use the directory of that request. Both sides map the file [`MAILBOX_FILE`] there. It begins with a [`Mailbox`],
//! and has the command at [`COMMAND_AT`] and the plan at [`PLAN_AT`]. A command is the path of the standard input, and then the strings
//! that a server gets.

use core::sync::atomic::{AtomicU32, AtomicU64};

/// The name of the file that the tool and a worker both map to exchange requests and answers.
pub const MAILBOX_FILE: &str = "mailbox";
/// The offset of the command in the mailbox file.
pub const COMMAND_AT: usize = 4096;
/// The offset of the plan in the mailbox file.
pub const PLAN_AT: usize = 1 << 20;

/// The shared fields through which the tool and a worker exchange requests and answers. Each side writes only while `turn` names it.
#[derive(Debug)]
#[repr(C)]
pub struct Mailbox {
    /// A futex with the value [`WORKERS_TURN`] or [`TOOLS_TURN`].
    pub turn: AtomicU32,
    /// The flags of the request, and then those of the answer.
    pub flags: AtomicU32,
    /// Runs with the same key have the same start-up, and may begin from a snapshot taken at its end. With key 0, a run begins at the start
    /// of the program.
    pub key: AtomicU64,
    /// Runs with the same shared key differ only in their arguments until `main`, and may begin from a snapshot taken there. 0 disables
    /// this.
    pub shared_key: AtomicU64,
    /// The length in bytes of the command in the mailbox file.
    pub command_len: AtomicU32,
    /// The length in bytes of the plan in the mailbox file.
    pub plan_len: AtomicU32,
    /// The run's status in the format of `waitpid`, unless a flag of the answer gives this field another meaning.
    pub result: AtomicU64,
}

/// The value of `Mailbox::turn` while the worker is starting or handling a request.
pub const WORKERS_TURN: u32 = 0;
/// The value of `Mailbox::turn` once the worker has answered.
pub const TOOLS_TURN: u32 = 1;

/// The flags of a request.
pub mod request {
    /// The command differs from that of the last request.
    pub const NEW_COMMAND: u32 = 1;
    /// All memory is to be compared with the snapshot before the run.
    pub const CHECK: u32 = 2;
    /// Set before the worker starts: the worker will make only one run, so it need not save its memory.
    pub const ONE_RUN: u32 = 4;
    /// A fresh overlay may have been mounted on the working directory since the last request.
    pub const NEW_FILES: u32 = 8;
}

/// The flags of an answer.
pub mod answer {
    /// The worker exits after this answer.
    pub const SPENT: u32 = 1;
    /// The run may have changed files or used the network.
    pub const OUTSIDE: u32 = 2;
    /// The start-up left state that no snapshot can hold. In a worker's first answer: the system allows no snapshots at all.
    pub const NO_SNAPSHOT: u32 = 4;
    /// The run has no result, because its request had a snapshot key but the program never reached the end of its start-up.
    pub const NO_START_UP: u32 = 8;
    /// The run was abandoned, because it needs a process of its own. `Mailbox::result` holds the number of a system call.
    pub const ABANDONED: u32 = 16;
    /// The comparison of memory with the snapshot has found a difference. `Mailbox::result` holds its address.
    pub const DIFFERS: u32 = 32;
    /// The system does not support runs in place, in which one process restores its memory between runs.
    pub const UNSUPPORTED: u32 = 64;
    /// The run was abandoned, perhaps because it has used its arguments before `main`. It may succeed without a shared key.
    pub const NEEDS_ARGUMENTS: u32 = 128;
}
