//! Loads the finding whose fix is to be verified, and what the store knows about the build that showed it.

use crate::options::{Options, Remembered, RememberedTest};
use crate::program::input::{Input, hash_file};
use crate::store::replay::pair_shown;
use crate::store::{Execution, Store, StoreError, Subject, Unfixed, Verified};
use deadheat_confirm::{Outcome, Program, Stage, StageOptions};
use deadheat_model::{FindingKind, Verdict};
use deadheat_report::{Finding, Remaining, cause};
use std::collections::HashSet;
use std::path::Path;

/// A stored finding whose fix is to be verified, with what is known about the old build that showed it.
#[derive(Debug)]
pub struct FindingToVerify {
    /// The findings that share the bug's cause. The one that the user named comes first.
    pub(super) entries: Vec<Finding>,
    pub(super) unfixed: Unfixed,
    /// The old build's program and the input with which it showed the finding.
    pub input: Input,
    /// The options of the hunt that made the finding, if they are stored.
    pub stored_options: Option<Remembered>,
    /// The test that showed the finding, if it was found in a test suite.
    pub test: Option<RememberedTest>,
    pub(super) execution: Option<Execution>,
    /// The number of runs that hunts made of the old build with this input.
    pub(super) old_build_runs: u64,

    /// Whether a run of the old build is known to have passed.
    pub(super) had_passing_run: bool,
    /// Whether the new build must terminate by itself. This is false only for a program that is not a test and is known to have run
    /// forever.
    pub(super) must_end: bool,
}

impl FindingToVerify {
    /// Loads the proven finding with this id from the latest build that showed it. A wrong fix can leave a plain crash under the same id.
    /// Such a crash says less about the bug, so if the input is the same, the old build of the previous verification is used instead.
    pub fn load_from_store(store: &Store, id: &str) -> Result<Option<FindingToVerify>, StoreError> {
        let mut verified = store.verified_findings().into_iter();
        let verified = verified.find(|verified| verified.entries[0].id.eq_ignore_ascii_case(id));
        let latest = store.shown(id, None)?.zip(store.execution(id, None)?);
        let build = verified
            .as_ref()
            .zip(latest)
            .and_then(|(verified, (finding, execution))| {
                let has_become_crash =
                    finding.kind == FindingKind::Crash && verified.entries[0].kind != FindingKind::Crash;
                verified
                    .old_program
                    .filter(|_| has_become_crash && execution.input == verified.input.1)
            });
        let execution = store.execution(id, build)?;
        let (mut entries, (program, hash)) = match (&execution, store.shown(id, build)?, &verified) {
            (Some(execution), Some(finding), _) => (vec![finding], (execution.program, execution.input)),
            (.., Some(verified)) => (verified.entries.clone(), verified.input),
            _ => return Ok(None),
        };
        let Some(input) = store.input(program, hash)? else {
            return Ok(None);
        };
        let mut known = load_proven_findings(store, program, hash)?;
        if let Some(named) = known.iter().position(|finding| finding.id == entries[0].id) {
            entries = vec![known.remove(named)];
            let cause = entries[0].cause.clone();
            entries.extend(known.extract_if(.., |finding| finding.cause == cause));
        }
        for other in store.inputs()? {
            if other.program == input.program && other.hash() != hash {
                known.extend(load_proven_findings(store, program, other.hash())?);
            }
        }
        let mut seen: HashSet<String> = entries.iter().map(|entry| entry.fingerprint.clone()).collect();
        known.retain(|finding| seen.insert(finding.fingerprint.clone()));

        let remembered = store.load_finding_options(&entries[0])?;
        let test = match &remembered {
            Some(remembered) => remembered.test.clone(),
            None => stored_test_with_input(store, &input)?,
        };
        // A verification replaces these notes if only a library was rebuilt, so it keeps what they said.
        let notes = store.notes(Subject::Hunt(input.program, hash))?;
        // What a wrong fix has added is still new when the next fix is verified.
        let of_wrong_fix = verified
            .as_ref()
            .filter(|verified| verified.input == (input.program, hash));
        let unfixed = of_wrong_fix
            .and_then(|verified| verified.unfixed.clone())
            .unwrap_or(Unfixed {
                findings: known,
                notices: notes.notices,
            });
        let was_noted = |fact: fn(&Verified) -> bool| verified.as_ref().is_some_and(fact);
        let lacked = |what| notes.stats.remaining.contains(&what);
        Ok(Some(FindingToVerify {
            had_passing_run: was_noted(|verified| verified.had_passing_run)
                || notes.stats.schedules > 0 && !lacked(Remaining::NoPassingRun),
            must_end: was_noted(|verified| verified.had_ending_run)
                || test.is_some()
                || !lacked(Remaining::BoundedRuns),
            old_build_runs: store.spent(program, hash)?.0,
            entries,
            unfixed,
            input,
            stored_options: remembered,
            test,
            execution,
        }))
    }

    /// The path of the executable that showed the finding.
    pub fn executable_path(&self) -> &Path {
        Path::new(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(
            &self.input.file,
        ))
    }

    /// A lower bound on the number of threads that the old build started. Its recorded run may have ended before it started them all.
    pub(super) fn min_started_threads(&self) -> usize {
        if let Some(how) = self.stored_options.as_ref().filter(|how| how.threads > 0) {
            return how.threads;
        }
        let switches = self.execution.iter().flat_map(|execution| &execution.switches);
        let started = switches.filter(|switch| switch.to.0 != 0);
        HashSet::<_>::from_iter(started.map(|switch| (switch.process, switch.to))).len()
    }

    /// Whether replaying the recorded run still shows the finding. Only an unchanged executable is replayed: the fix may be in a library.
    pub(super) fn still_reproduces(&self, program: &Program, options: &Options) -> bool {
        let is_same_file = hash_file(&program.file).ok() == Some(self.input.program);
        let Some(execution) = self.execution.as_ref().filter(|_| is_same_file) else {
            return false;
        };
        let options = StageOptions {
            oracle: Default::default(),
            ..options.stage(StageOptions::default().limit)
        };
        let program = Program {
            environment: self.input.program_as_recorded().environment,
            ..program.clone()
        };
        let run = Stage::new(program, options)
            .ok()
            .and_then(|stage| stage.executor().repeat(&execution.plan).ok());
        let (Some(run), finding) = (run, &self.entries[0]) else {
            return false;
        };
        let kind = |harm: &deadheat_model::Harm| harm.kind;
        let shows = match &finding.misuse {
            Some(misuse) => run.records.misuses.iter().any(|seen| seen.kind == misuse.kind),
            None if finding.accesses.is_empty() => {
                Outcome::of(&run).as_harm().as_ref().map(kind) == finding.harm.as_ref().map(kind)
            }
            None => pair_shown(execution, &run) || !run.records.unordered.is_empty(),
        };
        shows && (finding.varies || run.records.schedule_hash() == Some(execution.schedule_hash))
    }
}

/// The proven findings of one build with one input, each with its cause assigned.
fn load_proven_findings(store: &Store, program: u64, input: u64) -> Result<Vec<Finding>, StoreError> {
    let mut findings = store.findings(program, input)?;
    findings.retain(|finding| finding.verdict > Verdict::Suspected);
    cause::assign(&mut findings);
    Ok(findings)
}

/// Looks up the stored test that has this input. Used for a finding whose hunt options are not stored.
fn stored_test_with_input(store: &Store, input: &Input) -> Result<Option<RememberedTest>, StoreError> {
    let (mut tests, file) = (store.tests()?.into_iter(), input.program().file);
    let test = tests.find(|test| test.input == Some(input.hash()) && test.executable_path() == file);
    Ok(test.map(|test| RememberedTest {
        name: test.result.name,
        group: test.result.group,
        labels: test.result.labels,
        had_price: test.result.share_spent,
        seconds: test.result.seconds,
        ..RememberedTest::default()
    }))
}
