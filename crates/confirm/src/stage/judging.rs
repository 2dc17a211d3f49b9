//! Decides whether a finished run passes, by the rules of its test harness and by the user's own checks (`--check`, comparison of output).

use super::Stage;
use crate::outcome::log::ScriptVisibleResult;
use crate::run::harness::{CapturedOutput, HarnessRejection, Judgement, PREMATURE_EXIT_FILE};
use crate::run::oracle::{self, Checked};
use crate::run::output::{Growing, Output};
use crate::run::prepared::Prepared;
use crate::run::{End, Run, RunError, StopReason};
use std::time::Instant;

impl Stage {
    /// The exit status, output and files of a run that a test script judges by its own rules. `None` if the test has no such script.
    pub fn visible(&self, run: &Run) -> Option<ScriptVisibleResult> {
        let harness = self.harness.as_ref()?;
        let read = |output: &Output| {
            if harness.is_output_read {
                output.clone()
            } else {
                Output::default()
            }
        };
        (harness.is_output_read || harness.are_files_read || harness.pass_status.is_some()).then(|| {
            ScriptVisibleResult {
                end: run.end,
                outputs: [read(&run.stdout), read(&run.stderr)],
                files: self.written_file_hashes(run),
            }
        })
    }

    /// Judges a run by the rules of the test's harness, if it has any that apply. See [`Run::judgement`](crate::run::Run::judgement).
    pub(super) fn judgement(
        &self,
        end: End,
        stdout: &Growing,
        stderr: &Growing,
        place: &Prepared,
    ) -> Option<Judgement> {
        let harness = self.harness.as_ref()?;
        let is_left = || std::fs::remove_file(place.directory.join(PREMATURE_EXIT_FILE)).is_ok();
        if harness.notices_premature_exit && is_left() && end == End::Exit(0) {
            return Some(Judgement::Rejected(HarnessRejection::PrematureExit));
        }
        if matches!(end, End::Stopped(_)) || end == End::Exit(0) && !harness.can_reject() {
            return None;
        }
        let read = |output: &Growing| {
            output
                .whole()
                .map_or_else(|| (output.finish().kept, false), |all| (all, true))
        };
        let ((stdout, has_stdout), (stderr, has_stderr)) = (read(stdout), read(stderr));
        let printed = CapturedOutput {
            stdout: &stdout,
            stderr: &stderr,
            is_whole: has_stdout && has_stderr,
        };
        Some(harness.judge_run(end, printed))
    }

    /// The reason for which the user's checks (comparison of output, or a check command) reject a run that exited, if they do. The inner
    /// error means that the check command was stopped.
    pub(super) fn objection(
        &self,
        end: End,
        stdout: &Output,
        place: &Prepared,
    ) -> Result<Result<Option<String>, StopReason>, RunError> {
        let End::Exit(status) = end else {
            return Ok(Ok(None));
        };
        if self.options.oracle.same_output {
            let expected = self.expected.get_or_init(|| (end, stdout.clone()));
            if let Some(told) = oracle::difference(expected, end, stdout) {
                return Ok(Ok(Some(told)));
            }
        }
        let Some(command) = &self.options.oracle.check else {
            return Ok(Ok(None));
        };
        let run = Checked {
            status,
            output: &place.directory.join("stdout"),
            said: &place.directory.join("checked"),
            directory: &place.work,
            environment: &place.environment,
        };
        let begun = Instant::now();
        let stop = || self.stopped() || begun.elapsed() > self.limit();
        let checked = oracle::check(command, &run, &stop).map_err(RunError::Check)?;
        Ok(checked.ok_or(if self.interrupted() {
            StopReason::Interrupted
        } else {
            StopReason::TimeLimit
        }))
    }
}
