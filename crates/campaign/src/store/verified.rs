//! What `deadheat verify` remembers, so that the next hunt can report a finding as fixed.

use super::{Store, StoreError, key};
use crate::program::input::Input;
use deadheat_model::Verdict;
use deadheat_report::cause::is_same_bug;
use deadheat_report::{Finding, Notice, words};
use rusqlite::params;
use serde::{Deserialize, Serialize};
use std::sync::{Mutex, PoisonError};

/// The name of the file, beside the store's database, that holds the results of `deadheat verify`.
const VERIFIED_FINDINGS_FILE: &str = "verified.json";

/// Serialises updates of the file of verified findings, since the parallel hunts of a suite share one store.
static VERIFIED_FILE_LOCK: Mutex<()> = Mutex::new(());

/// The result of `deadheat verify` for one finding, which checks whether a new build has fixed it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Verified {
    /// The report entries of the bug. The one that the user named comes first.
    pub entries: Vec<Finding>,
    /// The hashes of the program and the input with which the finding was verified.
    pub input: (u64, u64),
    /// The number of runs in the complete search that did not reproduce the finding, if there was such a search.
    pub fixed_after: Option<u64>,
    /// Whether a hunt has already reported the finding as fixed.
    pub is_reported: bool,
    /// Whether a build with the bug had a run that passed.
    #[serde(default)]
    pub had_passing_run: bool,
    /// Whether the fixed program must terminate by itself, because a build with the bug did or was meant to.
    #[serde(default)]
    pub had_ending_run: bool,
    /// The hash of the program whose finding was verified.
    #[serde(default)]
    pub old_program: Option<u64>,
    /// The findings and notices from before any attempt at a fix, with which each attempt is compared.
    #[serde(default)]
    pub unfixed: Option<Unfixed>,
}

/// What was reported of a build before any attempt to fix a finding.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unfixed {
    /// The build's findings other than the one being verified.
    pub findings: Vec<Finding>,
    /// The notices of the build's last hunt.
    pub notices: Vec<Notice>,
}

impl Store {
    /// The verified findings. A damaged file counts as empty, since verifying again restores it.
    pub fn verified_findings(&self) -> Vec<Verified> {
        let json = self
            .directory()
            .and_then(|directory| std::fs::read(directory.join(VERIFIED_FINDINGS_FILE)).ok());
        let mut all: Vec<Verified> = json
            .and_then(|json| serde_json::from_slice(&json).ok())
            .unwrap_or_default();
        all.retain(|verified| !verified.entries.is_empty());
        all
    }

    fn write_verified_findings(&self, all: &[Verified]) -> std::io::Result<()> {
        let Some(directory) = self.directory() else {
            return Ok(());
        };
        let draft = directory.join(VERIFIED_FINDINGS_FILE).with_extension("new");
        std::fs::write(&draft, serde_json::to_vec(all)?)?;
        std::fs::rename(draft, directory.join(VERIFIED_FINDINGS_FILE))
    }

    /// Stores the result of a verification, replacing earlier ones for the same bug.
    pub fn save_verification_result(&self, verified: &Verified) -> std::io::Result<()> {
        let _exclusive = VERIFIED_FILE_LOCK.lock().unwrap_or_else(PoisonError::into_inner);
        let mut all = self.verified_findings();
        let is_replaced = |old: &Verified| verified.entries.iter().any(|entry| entry.id == old.entries[0].id);
        all.retain(|old| !is_replaced(old));
        all.push(verified.clone());
        self.write_verified_findings(&all)
    }

    /// Returns the notices about verified fixes for a hunt with this input and these findings. A fix is reported by every hunt in the
    /// verified build, or else once; it is forgotten if the bug is back.
    pub fn take_fixed_bug_notices(&self, input: &Input, findings: &[Finding]) -> Vec<Notice> {
        let _exclusive = VERIFIED_FILE_LOCK.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut all, mut notices, mut has_changed) = (self.verified_findings(), Vec::new(), false);
        for verified in &mut all {
            let (program, hash) = verified.input;
            let is_due = program == input.program || !verified.is_reported;
            let Some(runs) = verified.fixed_after.filter(|_| is_due && hash == input.hash()) else {
                continue;
            };
            if !matches!(self.input(program, hash), Ok(Some(stored)) if stored.file == input.file) {
                continue;
            }
            let mut proven = findings.iter().filter(|finding| finding.verdict > Verdict::Suspected);
            if proven.any(|new| verified.entries.iter().any(|old| is_same_bug(old, new))) {
                verified.fixed_after = None;
            } else {
                let finding = &verified.entries[0];
                let (id, summary) = (finding.id.clone(), words::summary(finding));
                notices.push(Notice::Fixed { id, summary, runs });
                verified.is_reported = true;
            }
            has_changed = true;
        }
        if has_changed {
            // If it cannot be written, the next hunt only repeats the notice.
            let _ = self.write_verified_findings(&all);
        }
        notices
    }

    /// Forgets how far the candidates of an input were tried, and the findings with these fingerprints.
    pub fn delete_candidates_and_findings(&self, input: &Input, fingerprints: &[&str]) -> Result<(), StoreError> {
        let (program, input) = (key(input.program), key(input.hash()));
        self.together(|| {
            let sql = "DELETE FROM candidates WHERE program = ?1 AND input = ?2";
            self.connection.execute(sql, params![program, input])?;
            for fingerprint in fingerprints {
                let sql = "DELETE FROM findings WHERE program = ?1 AND input = ?2 AND fingerprint = ?3";
                self.connection.execute(sql, params![program, input, fingerprint])?;
            }
            Ok(())
        })
    }
}
