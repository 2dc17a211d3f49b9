//! The first run of a test: whether it passes, and whether it has anything to hunt in.
//!
//! A passing test without threads costs this run and one that looks for uses after free. A failure or a timeout is
//! checked by a native run, so that a test is not blamed for something that only happens under the scheduler.

use super::priority::Pairs;
use crate::options::{HuntError, Options, PreviousRun};
use crate::suite::discovery::Executed;
use crate::suite::test_case::Test;
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::harness::{Judgement, Printed, Rejection};
use deadheat_confirm::{Baseline, End, Oracle, Outcome, Run, Stage, StageOptions};
use deadheat_report::test_result::Reason;
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::{Mode, Plan, Policy};
use deadheat_wire::record::Module;
use std::time::Duration;

/// The limit of a run if neither the user nor the build system gives one, and there is no budget.
const DEFAULT_LIMIT: Duration = Duration::from_secs(60);
/// Lines that are kept of a failing test's output.
const OUTPUT_LINES: usize = 12;
/// Characters that are kept of each of them.
const OUTPUT_COLUMNS: usize = 200;

/// What follows from the first run.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Next {
    /// The test is to be hunted.
    Hunt,
    /// It did not fail, and had one thread.
    SingleThreaded,
    /// It fails, and no schedule can change that.
    Failed,
    /// It was stopped after this time.
    Stopped(Duration),
}

#[derive(Clone, Debug)]
pub(super) struct FirstRun {
    pub next: Next,
    pub threaded: bool,
    /// A test that skips itself or selects no test case is still hunted if it has started a thread.
    pub executed: Executed,
    /// Why the test failed, if it did.
    pub failure: Option<Reason>,
    /// The end of its output, if it failed.
    pub output: String,
    pub passes_natively: bool,
    pub elapsed: Duration,
    pub runs: u64,
    /// The instrumented files that it loaded.
    pub modules: Vec<Module>,
    /// Empty unless they were asked for.
    pub pairs: Pairs,
    pub summary: PreviousRun,
}

impl FirstRun {
    /// Runs a test once. The options hold its budget and its limit.
    pub fn of(test: &Test, options: &Options, measures_pairs: bool) -> Result<FirstRun, HuntError> {
        let budget = options.budget.filter(|_| options.runs.is_none());
        let timeout = test.timeout.filter(|_| options.limit.is_none());
        let limits = [options.limit, timeout, budget].into_iter().flatten();
        let limit = limits.min().unwrap_or(DEFAULT_LIMIT);
        let stage = Stage::new(test.program.clone(), stage_options(options, limit))?;
        let mut run = stage.run(&plan(options, measures_pairs).with_ending(Ending::after(0)))?;
        // The child of a death test dies on purpose.
        stage.ordinary_ends.learn(&mut run);
        let has_own_findings = !run.records.misuses.is_empty() || !run.records.freed_uses.is_empty();
        run.records.freed_uses.clear();
        let outcome = Outcome::of(&run);
        let mut first = FirstRun {
            next: Next::Hunt,
            threaded: run.records.started_threads() > usize::from(test.has_harness_thread),
            executed: Executed::Cases,
            failure: None,
            output: String::new(),
            passes_natively: false,
            elapsed: run.elapsed,
            runs: 0,
            modules: run.records.modules.clone(),
            pairs: Pairs::default(),
            summary: PreviousRun {
                threads: run.records.started_threads(),
                harness_threads: test.has_harness_thread.into(),
                passed: outcome == Outcome::Exit(0),
                shared_file: run.records.shared_file.clone(),
                helpers: stage.first_helpers(),
            },
        };
        // Sleeps take no time under the scheduler, so a test may exceed its timeout only natively.
        let slept = Duration::from_nanos(run.records.ended.as_ref().map_or(0, |ended| ended.virtual_ns));
        let is_stuck_alone = outcome == Outcome::Hang && !first.threaded;
        let may_time_out = timeout == Some(limit) && (outcome.inconclusive() || slept > limit || is_stuck_alone);
        let saw_every_thread = run.records.ended.as_ref().is_some_and(|e| options.follow || !e.others);
        let is_alone = !first.threaded && saw_every_thread && run.records.uncontrolled.is_empty();
        let has_one_schedule =
            is_alone && !has_own_findings && (outcome.inconclusive() || !may_use_freed_blocks(&stage)?);

        if may_time_out && Outcome::of(&stage.run_natively()?).inconclusive() {
            (first.next, first.failure) = (Next::Failed, Some(Reason::TimedOut(limit)));
        } else if outcome.inconclusive() {
            first.next = if may_time_out { Next::Hunt } else { Next::Stopped(limit) };
        } else if !run.records.has_stalled() && !run.records.ended_early {
            let output = output_of(&run);
            first.executed = executed(test, &run, &outcome, &output);
            // Catch2 fails if its command selects nothing.
            match failure(&run, &outcome).filter(|_| first.executed != Executed::Nothing) {
                None if has_one_schedule => first.next = Next::SingleThreaded,
                None => {}
                Some(reason) => {
                    (first.failure, first.output) = (Some(reason), tail(&output));
                    // The hunt reports threads that are stuck, and a native run of them might never end.
                    if is_stuck_alone || !matches!(outcome, Outcome::Deadlock | Outcome::Hang) {
                        first.passes_natively = passes_natively(&stage)?;
                        if has_one_schedule && !first.passes_natively {
                            first.next = Next::Failed;
                        }
                    }
                }
            }
        }
        if stage.interrupted() {
            return Err(HuntError::Interrupted);
        }
        if measures_pairs && first.next == Next::Hunt {
            first.pairs = Pairs::of(&run.records);
        }
        first.runs = stage.runs();
        Ok(first)
    }
}

fn stage_options(options: &Options, limit: Duration) -> StageOptions {
    StageOptions {
        isolate: options.isolate,
        setup: options.setup.clone(),
        client: options.client.clone(),
        oracle: Oracle::default(),
        follow: options.follow,
        limit,
        deadline: None,
        interrupted: options.interrupted.clone(),
        host: None,
    }
}

fn plan(options: &Options, measures_pairs: bool) -> Plan {
    if !measures_pairs {
        return Baseline::plan();
    }
    Plan {
        hang_yields: Rules::new(options.seed).plan.hang_yields,
        ..Plan::new(Mode::Functions, Policy::Fifo)
    }
}

/// Whether a run with every access checked lists one to a freed block, or is stopped before it can tell.
fn may_use_freed_blocks(stage: &Stage) -> Result<bool, HuntError> {
    let run = stage.list_freed_accesses(&Baseline::plan().with_ending(Ending::after(0)))?;
    Ok(!run.records.freed_uses.is_empty() || Outcome::of(&run).inconclusive())
}

fn passes_natively(stage: &Stage) -> Result<bool, HuntError> {
    let run = stage.run_natively()?;
    Ok(Outcome::of(&run) == Outcome::Exit(0) && run.judgement != Some(Judgement::Skipped))
}

/// Why a run fails, if it does.
fn failure(run: &Run, outcome: &Outcome) -> Option<Reason> {
    match (outcome, &run.judgement) {
        (Outcome::Check(_), Some(Judgement::Rejected(rejection))) => Some(reason_of(rejection)),
        _ => outcome.as_harm().map(Reason::Fails),
    }
}

pub(super) fn reason_of(rejection: &Rejection) -> Reason {
    match rejection {
        Rejection::UnexpectedPass => Reason::UnexpectedPass,
        rejection => Reason::WrongOutput(rejection.to_string()),
    }
}

/// What a run executed, by the word of the test's harness and of its framework.
fn executed(test: &Test, run: &Run, outcome: &Outcome, output: &str) -> Executed {
    if !matches!((run.end, outcome), (End::Exit(_), Outcome::Exit(_) | Outcome::Check(_))) {
        return Executed::Cases;
    }
    let printed = Printed {
        stdout: &run.stdout.kept,
        stderr: &run.stderr.kept,
        is_whole: run.stdout.cut + run.stderr.cut == 0,
    };
    let judgement = (run.judgement.clone()).unwrap_or_else(|| test.expected.judge(run.end, printed));
    match (
        test.framework
            .map(|framework| framework.executed(&test.program, output)),
        judgement,
    ) {
        (Some(Executed::Nothing), _) => Executed::Nothing,
        (Some(Executed::Skipped), Judgement::Passed) | (_, Judgement::Skipped) => Executed::Skipped,
        _ => Executed::Cases,
    }
}

fn output_of(run: &Run) -> String {
    format!("{}{}", run.stdout.text(), run.stderr.text())
}

/// The last lines of an output that are not blank, without control characters.
pub(super) fn tail(output: &str) -> String {
    let printable = |line: &str| -> String {
        let characters = line.chars().filter(|c| *c == '\t' || !c.is_control());
        characters.take(OUTPUT_COLUMNS).collect()
    };
    let lines = output.lines().rev().filter(|line| !line.trim().is_empty());
    let mut lines: Vec<String> = lines.take(OUTPUT_LINES).map(printable).collect();
    lines.reverse();
    lines.join("\n")
}
