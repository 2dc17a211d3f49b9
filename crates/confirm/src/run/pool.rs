//! A pool of idle fork servers, which the tests of a suite share.
//!
//! Whether a run finds an idle server changes only the cost of the run, never its result.

use crate::run::command::Shape;
use crate::run::isolation::Isolation;
use crate::run::server::Server;
use deadheat_wire::server::Patches;
use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The maximum number of idle fork servers. Each holds its patched code in memory, and perhaps a copy of the working directory.
const MAX_IDLE_FORK_SERVERS: usize = 32;
/// An idle fork server holds a few file descriptors, so at most one is kept for every this many descriptors that the tool may open.
const DESCRIPTORS_PER_SERVER: u64 = 32;

static FILE_CHANGE_GENERATION: AtomicU64 = AtomicU64::new(0);

/// Announces that the real files may have changed. Overlays and working copies that exist already would not show that, so
/// their servers are not used again.
pub fn files_changed() {
    FILE_CHANGE_GENERATION.fetch_add(1, SeqCst);
}

/// The number of idle fork servers to keep: `wanted`, or fewer if the limit on open files requires it.
pub(crate) fn max_idle_servers(wanted: usize) -> usize {
    let descriptors = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    descriptors.map_or(wanted, |most| wanted.min((most / DESCRIPTORS_PER_SERVER) as usize))
}

/// The properties that all runs of one fork server must have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Kind {
    pub patches: Patches,
    pub file: PathBuf,
    pub directory: PathBuf,
    pub isolation: Isolation,
    pub shape: Shape,
    /// The input files whose contents are replaced by an input that symbolic exploration has generated.
    pub replaced: Vec<(Vec<u8>, Vec<u8>)>,
    /// The value of [`file_changes`] before the server was started.
    pub file_changes: u64,
}

/// The number of times that the real files may have changed, as announced by [`files_changed`]. A fork server from an earlier count is
/// stale.
pub(crate) fn file_changes() -> u64 {
    FILE_CHANGE_GENERATION.load(SeqCst)
}

#[derive(Debug, Default)]
pub(crate) struct ForkServerPool {
    /// The idle fork servers, with the most recently used first.
    idle: Mutex<VecDeque<(Kind, Server)>>,
    started: AtomicU64,
}

impl ForkServerPool {
    fn lock_idle_servers(&self) -> MutexGuard<'_, VecDeque<(Kind, Server)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes an idle fork server of this kind that `suits` accepts. Prefers one whose worker process last ran the same test command, which
    /// the id `stage` identifies.
    pub(crate) fn take(&self, kind: &Kind, stage: u64, suits: impl Fn(&Server) -> bool) -> Option<Server> {
        let mut idle = self.lock_idle_servers();
        let has_served = |server: &Server| server.worker.as_ref().is_some_and(|(worker, _)| worker.stage == stage);
        let at = idle
            .iter()
            .position(|(own, server)| has_served(server) && suits(server) && own == kind);
        let at = at.or_else(|| idle.iter().position(|(own, server)| suits(server) && own == kind))?;
        idle.remove(at).map(|(_, server)| server)
    }

    /// Keeps a fork server for further runs. If the pool is full, the server that has been idle longest is ended.
    pub(crate) fn put(&self, kind: Kind, server: Server) {
        let most = max_idle_servers(MAX_IDLE_FORK_SERVERS);
        let mut idle = self.lock_idle_servers();
        idle.push_front((kind, server));
        let ended = (idle.len() > most).then(|| idle.pop_back());
        // Other threads need not wait for its end.
        drop(idle);
        drop(ended);
    }

    /// Adds one to the count of fork servers that were started.
    pub(crate) fn note_start(&self) {
        self.started.fetch_add(1, SeqCst);
    }

    /// The number of fork servers that were started so far.
    pub(crate) fn started_server_count(&self) -> u64 {
        self.started.load(SeqCst)
    }
}
