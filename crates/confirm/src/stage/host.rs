//! The resources that the tests of a suite share: fork servers, checkpoints and the scratch directory.

use super::checkpoints::Checkpoints;
use crate::run::isolation::Isolation;
use crate::run::pool::ForkServerPool;
use crate::run::program::Program;
use crate::run::scratch::Scratch;
use deadheat_wire::record::Module;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The key under which the result of trying overlay mounts is cached: a working directory, and the directories that need overlays.
type WorkingDirAndOverlayDirs = (PathBuf, Vec<PathBuf>);

/// Identifies a pytest command: its launcher, arguments, environment and directory, and the isolation of its runs.
type PytestCommand = (PathBuf, Vec<OsString>, Vec<(OsString, OsString)>, PathBuf, Isolation);
/// The checkpoints taken after pytest has collected its tests, and the numbered modules that are loaded in them.
type SharedPytestCheckpoints = (Arc<Checkpoints>, Arc<Mutex<Vec<Module>>>);

/// Owns the resources that the tests of a suite can share, such as fork servers. A suite makes one and passes it to the runner of each
/// test, so that even a test's first run is forked from a server. It changes the cost of runs, and nothing else.
#[derive(Debug, Default)]
pub struct Host {
    /// The state that the tests of each pytest command share. Declared before `servers`, so that its checkpoints are dropped before their
    /// servers.
    pytest: Mutex<Vec<(PytestCommand, SharedPytestCheckpoints)>>,
    /// The idle fork servers. Declared before `scratch`, so that no server outlives its directory.
    pub(super) servers: ForkServerPool,
    scratch: Mutex<Option<Arc<Scratch>>>,
    probes: Mutex<BTreeMap<WorkingDirAndOverlayDirs, Result<Isolation, String>>>,
    /// The executables that failed to start as fork servers.
    pub(super) unserved: ExecutablePathSet,
    /// The executables that may use their arguments before `main`, so that tests with different arguments cannot share a snapshot of the
    /// start-up.
    pub(super) use_arguments_before_main: ExecutablePathSet,
    pub(super) in_place: super::in_place::state::RunMethodCounts,
}

#[derive(Debug, Default)]
pub(super) struct ExecutablePathSet(Mutex<BTreeSet<PathBuf>>);

impl ExecutablePathSet {
    pub(super) fn add(&self, file: &Path) {
        lock_ignoring_poison(&self.0).insert(file.into());
    }

    pub(super) fn contains(&self, file: &Path) -> bool {
        lock_ignoring_poison(&self.0).contains(file)
    }
}

impl Host {
    /// The number of fork servers that were started so far.
    pub fn servers_started(&self) -> u64 {
        self.servers.started_server_count()
    }

    /// The checkpoints and modules that this pytest test shares with the other tests of its command.
    pub(super) fn of_pytest(&self, test: &Program, isolation: &Isolation) -> SharedPytestCheckpoints {
        let arguments = test.shared_args().to_vec();
        let command = (
            test.file.clone(),
            arguments,
            test.environment.clone(),
            test.directory.clone(),
            isolation.clone(),
        );
        let mut all = lock_ignoring_poison(&self.pytest);
        let known = all.iter().position(|(known, _)| *known == command);
        let index = known.unwrap_or_else(|| {
            all.push((command, SharedPytestCheckpoints::default()));
            all.len() - 1
        });
        all[index].1.clone()
    }

    /// The scratch directory, which is made on first use.
    pub(super) fn scratch(&self) -> io::Result<Arc<Scratch>> {
        let mut scratch = lock_ignoring_poison(&self.scratch);
        match &*scratch {
            Some(made) => Ok(made.clone()),
            None => Ok(scratch.insert(Arc::new(Scratch::new()?)).clone()),
        }
    }

    /// The best file system isolation that is available for a program's runs. Overlay mounts are tried only once for each set of
    /// directories.
    pub(super) fn isolation(&self, program: &Program) -> io::Result<Isolation> {
        let probe = self.scratch()?.run()?;
        Ok(Isolation::choose(program, |wanted| {
            let mut probes = lock_ignoring_poison(&self.probes);
            let entry = probes.entry((program.directory.clone(), wanted));
            let tried =
                |(directory, wanted): &WorkingDirAndOverlayDirs| Isolation::overlays(wanted, directory, probe.path());
            entry.or_insert_with_key(tried).clone()
        }))
    }
}

fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
