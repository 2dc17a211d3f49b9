//! The protocol between the tool and a worker: a process that makes many runs and restores its memory between them (`runtime::in_place`).
//!
//! The tool asks a [server](crate::server) for a worker by a request whose input has an empty path. The server answers with the worker's
//! process id, or a negative number. The worker is a sibling of the server. The worker of a checkpoint (a server that has already run the
//! program's start-up) keeps its command and its files.
//!
//! All runs of a worker use the directory of that request. Both sides map the file [`MAILBOX_FILE_NAME`] there. It begins with a [`WorkerMailbox`],
//! and has the command at [`MAILBOX_COMMAND_OFFSET`] and the plan at [`MAILBOX_PLAN_OFFSET`]. A command is the path of the standard input, and then the strings
//! that a server gets.

use core::sync::atomic::{AtomicU32, AtomicU64};

/// The name of the file that the tool and a worker both map to exchange requests and answers.
pub const MAILBOX_FILE_NAME: &str = "mailbox";
/// The byte offset of the program's command line in the mailbox file, which the tool and a worker process share.
pub const MAILBOX_COMMAND_OFFSET: usize = 4096;
/// The byte offset of the run's plan (its settings for the runtime) in the mailbox file, which the tool and a worker process share.
pub const MAILBOX_PLAN_OFFSET: usize = 1 << 20;

/// The shared fields through which the tool and a worker exchange requests and answers. Each side writes only while `turn` names it.
#[derive(Debug)]
#[repr(C)]
pub struct WorkerMailbox {
    /// A futex that says which side may write to the shared mailbox now: [`MAILBOX_OWNED_BY_WORKER`] or [`MAILBOX_OWNED_BY_TOOL`].
    pub turn: AtomicU32,
    /// The flags of the tool's request. The worker replaces them with the flags of its answer.
    pub flags: AtomicU32,
    /// Runs with the same key have the same start-up, and may begin from a snapshot taken at its end. With key 0, a run begins at the start
    /// of the program.
    pub snapshot_key: AtomicU64,
    /// Runs with the same value here differ only in their arguments until `main`, and may begin from a snapshot taken there. 0 disables
    /// this.
    pub pre_main_snapshot_key: AtomicU64,
    /// The length in bytes of the command in the mailbox file.
    pub command_len: AtomicU32,
    /// The length in bytes of the plan in the mailbox file.
    pub plan_len: AtomicU32,
    /// The run's status in the format of `waitpid`, unless a flag of the answer gives this field another meaning.
    pub result: AtomicU64,
}

/// The value of `WorkerMailbox::turn` while the worker is starting or handling a request.
pub const MAILBOX_OWNED_BY_WORKER: u32 = 0;
/// The value of `WorkerMailbox::turn` once the worker has answered.
pub const MAILBOX_OWNED_BY_TOOL: u32 = 1;

/// The flags with which the tool requests a run from a worker process.
pub mod request {
    /// A request flag: the command line differs from that of the last request.
    pub const COMMAND_CHANGED: u32 = 1;
    /// A request flag: before the run, the worker is to compare all its memory with the snapshot from which it was restored.
    pub const VERIFY_RESTORED_MEMORY: u32 = 2;
    /// Set before the worker starts: the worker will make only one run, so it need not save its memory.
    pub const SINGLE_RUN_ONLY: u32 = 4;
    /// A request flag: a fresh overlay file system may have been mounted on the working directory since the last request.
    pub const OVERLAY_MAY_BE_REMOUNTED: u32 = 8;
}

/// The flags with which a worker process answers the request for a run.
pub mod answer {
    /// The worker exits after this answer.
    pub const WORKER_WILL_EXIT: u32 = 1;
    /// The run may have changed files or used the network.
    pub const MAY_HAVE_EXTERNAL_EFFECTS: u32 = 2;
    /// An answer flag: the program's start-up left state that no memory snapshot can hold. In a worker's first answer, it means that the
    /// system allows no snapshots at all.
    pub const SNAPSHOT_IMPOSSIBLE: u32 = 4;
    /// An answer flag: the run has no result, because its request asked for a snapshot at the end of the program's start-up, but the
    /// program never got there.
    pub const START_UP_NEVER_FINISHED: u32 = 8;
    /// The run was abandoned, because it needs a process of its own. `WorkerMailbox::result` holds the number of a system call.
    pub const RUN_NEEDS_OWN_PROCESS: u32 = 16;
    /// The comparison of memory with the snapshot has found a difference. `WorkerMailbox::result` holds its address.
    pub const MEMORY_DIFFERS_FROM_SNAPSHOT: u32 = 32;
    /// The system does not support runs in place, in which one process restores its memory between runs.
    pub const PROCESS_REUSE_UNSUPPORTED: u32 = 64;
    /// An answer flag: the run was abandoned, perhaps because the program used its arguments before `main`. It may succeed if it does not
    /// share a snapshot with runs that have other arguments.
    pub const MAY_NEED_ARGS_BEFORE_MAIN: u32 = 128;
}
