//! Handles runs that change files which other runs see, that is, files outside the overlays or the working copy.
//!
//! Such runs are made one at a time. One that fails may skip its clean-up, and later runs would then fail under any schedule. So each run
//! with an unusual outcome is followed by a run under the default schedule, which must have the same outcome as before.

use super::{Run, RunError, Stage};
use crate::outcome::Outcome;
use crate::run::records::Helpers;
use deadheat_wire::plan::Plan;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// The locks that serialise runs which change a shared file. They are indexed by a hash of the path of the first changed file, so that
/// different tests with the same file exclude each other too.
static SHARED_FILE_LOCKS: [Mutex<()>; 256] = [const { Mutex::new(()) }; 256];

#[derive(Debug, Default)]
pub(super) struct SharedFiles {
    /// The first shared file that a run of this program changed, under any input.
    first: Arc<OnceLock<String>>,
    baseline: OnceLock<(Plan, Outcome)>,
    /// The uninstrumented child processes of the first run.
    helpers: OnceLock<Helpers>,
}

impl SharedFiles {
    pub(super) fn for_another_input(&self) -> SharedFiles {
        SharedFiles {
            first: self.first.clone(),
            ..SharedFiles::default()
        }
    }

    /// Waits until no other run that changes the same shared file is going on, and returns the lock. `None` if no shared file has been
    /// changed.
    pub(super) fn take_turn(&self) -> Option<MutexGuard<'static, ()>> {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(self.first.get()?);
        Some(
            SHARED_FILE_LOCKS[hash as usize % SHARED_FILE_LOCKS.len()]
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }
}

impl Stage {
    /// The first file that a run has changed outside its isolation, so that all other runs see the change.
    pub fn shared_file(&self) -> Option<&str> {
        self.shared_files.first.get().map(String::as_str)
    }

    /// The uninstrumented child processes of the first run.
    pub fn first_helpers(&self) -> Helpers {
        self.shared_files.helpers.get().cloned().unwrap_or_default()
    }

    /// Records that all runs of this plan under the default schedule had this outcome, so that a later run can reveal whether changes to
    /// shared files have altered it.
    pub(crate) fn expect_of_baseline(&self, plan: &Plan, outcome: &Outcome) {
        self.shared_files
            .baseline
            .get_or_init(|| (plan.clone(), outcome.clone()));
    }

    /// Returns an error if changes to shared files have changed the program's outcome. The caller still holds the lock from `take_turn`.
    pub(super) fn check_shared_files(&self, run: &Run) -> Result<(), RunError> {
        let helpers =
            Helpers::examine_uninstrumented_children(&run.records, &self.program.directory, self.scratch.root());
        if let Some(file) = run.records.shared_file.as_ref().or(helpers.changed.as_ref()) {
            self.shared_files.first.get_or_init(|| file.clone());
        }
        self.shared_files.helpers.get_or_init(|| helpers);
        let (Some(file), Some((plan, expected))) = (self.shared_file(), self.shared_files.baseline.get()) else {
            return Ok(());
        };
        if Outcome::of(run).alike(expected) || self.stopped() {
            return Ok(());
        }
        let mut control = self.run_whole(plan)?;
        self.ordinary_ends.set_apart(&mut control.records);
        self.freed_uses.set_apart(&mut control.records);
        match Outcome::of(&control) {
            outcome if outcome.alike(expected) || outcome.inconclusive() && self.stopped() => Ok(()),
            _ => Err(RunError::SharedFileChanged {
                file: file.into(),
                end: Outcome::of(run)
                    .as_harm()
                    .map(|harm| harm.detail)
                    .filter(|detail| !detail.is_empty())
                    .unwrap_or("stuck or stopped".into()),
            }),
        }
    }
}
