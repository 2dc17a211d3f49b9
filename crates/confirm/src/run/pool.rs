//! The idle fork servers of a suite, which its tests share.
//!
//! Whether a run finds a server changes only its cost.

use crate::run::command::Shape;
use crate::run::isolation::Isolation;
use crate::run::server::Server;
use deadheat_wire::server::Patches;
use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Each idle server holds its patched code, and perhaps a working copy.
const MAX_IDLE: usize = 32;
/// It also holds a few descriptors, so there is at most one for this many that the tool may open.
const DESCRIPTORS_PER_SERVER: u64 = 32;

static FILE_CHANGES: AtomicU64 = AtomicU64::new(0);

/// Announces that the real files may have changed. Overlays and working copies that exist already would not show that, so
/// their servers are not used again.
pub fn files_changed() {
    FILE_CHANGES.fetch_add(1, SeqCst);
}

/// `wanted` idle servers, or as many as the limit on open files allows.
pub(crate) fn idle_limit(wanted: usize) -> usize {
    let descriptors = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    descriptors.map_or(wanted, |most| wanted.min((most / DESCRIPTORS_PER_SERVER) as usize))
}

/// What the runs of one server have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Kind {
    pub patches: Patches,
    pub file: PathBuf,
    pub directory: PathBuf,
    pub isolation: Isolation,
    pub shape: Shape,
    /// The files that an explored input replaces.
    pub replaced: Vec<(Vec<u8>, Vec<u8>)>,
    /// The value of [`file_changes`] before the server was started.
    pub file_changes: u64,
}

/// How often [`files_changed`] was called.
pub(crate) fn file_changes() -> u64 {
    FILE_CHANGES.load(SeqCst)
}

#[derive(Debug, Default)]
pub(crate) struct Pool {
    /// The most recently used first.
    idle: Mutex<VecDeque<(Kind, Server)>>,
    started: AtomicU64,
}

impl Pool {
    fn idle(&self) -> MutexGuard<'_, VecDeque<(Kind, Server)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An idle server of this kind that `suits`, if possible one whose worker has last served the stage with this number.
    pub(crate) fn take(&self, kind: &Kind, stage: u64, suits: impl Fn(&Server) -> bool) -> Option<Server> {
        let mut idle = self.idle();
        let has_served = |server: &Server| server.worker.as_ref().is_some_and(|(worker, _)| worker.stage == stage);
        let at = idle
            .iter()
            .position(|(own, server)| has_served(server) && suits(server) && own == kind);
        let at = at.or_else(|| idle.iter().position(|(own, server)| suits(server) && own == kind))?;
        idle.remove(at).map(|(_, server)| server)
    }

    /// Keeps a server for further runs. The one that was idle longest may have to end.
    pub(crate) fn put(&self, kind: Kind, server: Server) {
        let most = idle_limit(MAX_IDLE);
        let mut idle = self.idle();
        idle.push_front((kind, server));
        let ended = (idle.len() > most).then(|| idle.pop_back());
        // Other threads need not wait for its end.
        drop(idle);
        drop(ended);
    }

    /// Counts a server that is started.
    pub(crate) fn note_start(&self) {
        self.started.fetch_add(1, SeqCst);
    }

    /// The servers that were started so far.
    pub(crate) fn started(&self) -> u64 {
        self.started.load(SeqCst)
    }
}
