//! Runs that change files which other runs see. That happens outside the overlays or the working copy.
//!
//! Such runs are made one at a time. One that fails may skip its clean-up, and later runs would then fail under any
//! schedule. So each unusual end is followed by a baseline run, which must end as it did before.

use super::{Run, RunError, Stage};
use crate::outcome::Outcome;
use crate::run::records::Helpers;
use deadheat_wire::plan::Plan;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// Indexed by a hash of the path, so that tests which change the same file first take turns too.
static TURNS: [Mutex<()>; 256] = [const { Mutex::new(()) }; 256];

#[derive(Debug, Default)]
pub(super) struct SharedFiles {
    /// The first one that a run of this program changed, under any input.
    first: Arc<OnceLock<String>>,
    baseline: OnceLock<(Plan, Outcome)>,
    /// Those of the first run.
    helpers: OnceLock<Helpers>,
}

impl SharedFiles {
    pub(super) fn for_another_input(&self) -> SharedFiles {
        SharedFiles {
            first: self.first.clone(),
            ..SharedFiles::default()
        }
    }

    /// Waits until no other run that changes the file is going on.
    pub(super) fn take_turn(&self) -> Option<MutexGuard<'static, ()>> {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(self.first.get()?);
        Some(
            TURNS[hash as usize % TURNS.len()]
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }
}

impl Stage {
    /// The first file that a run changed for all other runs.
    pub fn shared_file(&self) -> Option<&str> {
        self.shared_files.first.get().map(String::as_str)
    }

    /// The child processes without control of the first run.
    pub fn first_helpers(&self) -> Helpers {
        self.shared_files.helpers.get().cloned().unwrap_or_default()
    }

    /// All baseline runs of this plan had this outcome.
    pub(crate) fn expect_of_baseline(&self, plan: &Plan, outcome: &Outcome) {
        self.shared_files
            .baseline
            .get_or_init(|| (plan.clone(), outcome.clone()));
    }

    /// Fails if shared files have changed how the program ends. The caller still has the run's turn.
    pub(super) fn check_shared_files(&self, run: &Run) -> Result<(), RunError> {
        let helpers = Helpers::of(&run.records, &self.program.directory, self.scratch.root());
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
