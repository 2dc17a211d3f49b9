//! The result of `deadheat flaky`: what a test's failure depends on.

use crate::exit;
use crate::interval::Interval;
use crate::reading::printable;
use crate::words::{self, count};
use deadheat_model::Harm;
use std::fmt::{self, Write};

/// The condition that was varied between the runs of a flaky test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlakinessFactor {
    /// Nothing: the default schedule, with the usual random numbers and time.
    Nothing,
    /// The order of the threads.
    Schedule,
    /// How long a runnable thread is kept waiting.
    Stall,
    /// The random numbers that the program reads.
    Randomness,
    /// The time of day at which the program starts.
    Time,
    /// The schedule, the random numbers and the time at once.
    Several,
}

/// How the user can reproduce a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplayInstruction {
    /// Replay the stored finding with this id.
    Finding(String),
    /// Run this command.
    Command(String),
}

/// A failure of a flaky test that a run has shown, with the condition that it depends on and the way to reproduce it.
#[derive(Clone, Debug, PartialEq)]
pub struct FlakyFailure {
    /// The varied condition that the failure depends on.
    pub factor: FlakinessFactor,
    /// Whether a second run has reproduced the failure.
    pub is_repeated: bool,
    /// The kind and details of the failure, such as a crash, a failed assertion or a hang.
    pub outcome: Harm,
    /// The lines that the test printed about the failure.
    pub output: Vec<String>,
    /// Whether the run's output matches the user's pattern; none without a pattern.
    pub matches: Option<bool>,
    /// How the user can reproduce the failure.
    pub replay: ReplayInstruction,
}

/// The runs of a flaky test in which one condition, such as the schedule or the random numbers, was varied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VariedFactorRuns {
    /// The condition that was varied in these runs.
    pub factor: FlakinessFactor,
    /// The number of runs made while this condition was varied.
    pub runs: u64,
    /// The budget or an interrupt ended the experiment early.
    pub ended_early: bool,
}

/// The results of the native runs, which run without deadheat's scheduler.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NativeRunResults {
    /// The number of native runs.
    pub runs: u32,
    /// The number of native runs that failed.
    pub failures: u32,
    /// The number of failed native runs whose output matches the user's pattern; `None` without a pattern.
    pub matching: Option<u32>,
}

/// The result of `deadheat flaky` for one test: how often it fails natively, and which conditions its failures depend on.
#[derive(Clone, Debug, PartialEq)]
pub struct FlakinessReport {
    /// The test's name.
    pub test: String,
    /// The results of the runs without deadheat's scheduler.
    pub native: NativeRunResults,
    /// The runs made for each varied condition, in the order in which the report lists them.
    pub experiments: Vec<VariedFactorRuns>,
    /// The distinct failures that the experiments showed.
    pub failures: Vec<FlakyFailure>,
    /// Whether the search of schedules saw a failure that it could not prove. That search's notices describe the run.
    pub has_unproven_failure: bool,
}

impl FlakinessFactor {
    fn label(self) -> &'static str {
        match self {
            FlakinessFactor::Nothing => "default run",
            FlakinessFactor::Schedule => "schedule",
            FlakinessFactor::Stall => "stalls",
            FlakinessFactor::Randomness => "random numbers",
            FlakinessFactor::Time => "time of day",
            FlakinessFactor::Several => "all at once",
        }
    }

    fn cause_phrase(self) -> &'static str {
        match self {
            FlakinessFactor::Nothing => "occurs in deadheat's default run, before anything is varied",
            FlakinessFactor::Schedule => "depends on the schedule",
            FlakinessFactor::Stall => "depends on a long stall of a thread, as on a busy machine",
            FlakinessFactor::Randomness => "depends on random numbers, not on the schedule",
            FlakinessFactor::Time => "depends on the time of day, not on the schedule",
            FlakinessFactor::Several => "depends on the schedule together with random numbers or the time of day",
        }
    }
}

impl FlakinessReport {
    /// The failures that the user's pattern does not rule out, and that were reproduced or not, as `is_repeated` selects.
    fn failures_not_excluded_by_pattern(&self, is_repeated: bool) -> impl Iterator<Item = &FlakyFailure> {
        let is_wanted =
            move |failure: &&FlakyFailure| failure.matches != Some(false) && failure.is_repeated == is_repeated;
        self.failures.iter().filter(is_wanted)
    }

    fn has_unreproduced_failure(&self) -> bool {
        self.has_unproven_failure || self.failures_not_excluded_by_pattern(false).next().is_some()
    }

    /// The exit status: [`exit::FOUND`] if a failure that the user's pattern does not rule out was reproduced, and [`exit::FAILED`] if one
    /// was only seen.
    pub fn exit_status(&self) -> u8 {
        let fails_natively = self.native.matching.unwrap_or(self.native.failures) > 0;
        match self.failures_not_excluded_by_pattern(true).next() {
            Some(_) => exit::FOUND,
            None if fails_natively || self.has_unreproduced_failure() => exit::FAILED,
            None => exit::NOTHING,
        }
    }

    /// Formats the report as text. `store` has the options that `replay` needs to find the store, with a trailing space.
    pub fn to_text(&self, store: &str) -> String {
        let mut out = String::new();
        let _ = self.write_report(&mut out, store);
        out
    }

    fn write_report(&self, out: &mut String, store: &str) -> fmt::Result {
        writeln!(out, "flakiness of {}:", printable(&self.test))?;
        let NativeRunResults {
            runs,
            failures,
            matching,
        } = self.native;
        let interval =
            Interval::wilson(failures, runs).map(|interval| format!(" ({}, 95 % confidence)", interval.percent()));
        let matching = matching
            .filter(|_| failures > 0)
            .map(|matching| format!("; {matching} with your message"));
        writeln!(
            out,
            "  {:16}{failures} of {} failed{}{}",
            "native runs",
            count(runs.into(), "run"),
            interval.unwrap_or_default(),
            matching.unwrap_or_default()
        )?;
        for VariedFactorRuns {
            factor,
            runs,
            ended_early: was_cut,
        } in &self.experiments
        {
            let mut own = self
                .failures
                .iter()
                .filter(|failure| failure.factor == *factor)
                .peekable();
            if own.peek().is_none() {
                let cut = if *was_cut { ", until the budget ended" } else { "" };
                writeln!(out, "  {:16}no failure in {}{cut}", factor.label(), count(*runs, "run"))?;
            }
            own.try_for_each(|failure| failure.write_failure_lines(out, store))?;
        }
        let mut causes = Vec::from_iter(
            self.failures_not_excluded_by_pattern(true)
                .map(|failure| failure.factor.cause_phrase()),
        );
        causes.dedup();
        match (&causes[..], self.failures.is_empty()) {
            ([], _) if self.has_unreproduced_failure() => writeln!(
                out,
                "not reproduced: a run failed but did not repeat, so it may depend on something that deadheat does not control"
            ),
            ([], false) => writeln!(
                out,
                "not reproduced: the test fails in other ways, but not with your message"
            ),
            ([], true) if failures > 0 => writeln!(
                out,
                "not reproduced: the test fails natively, so it may depend on other processes, addresses or the network; or raise --budget"
            ),
            ([], true) => writeln!(out, "not reproduced"),
            (causes, _) => writeln!(out, "reproduced: the failure {}", causes.join("; another ")),
        }
    }
}

impl FlakyFailure {
    fn write_failure_lines(&self, out: &mut String, store: &str) -> fmt::Result {
        writeln!(
            out,
            "  {:16}{}",
            self.factor.label(),
            printable(&words::failure(&self.outcome))
        )?;
        let matches = self.matches.map(|matches| {
            if matches {
                "it matches your message"
            } else {
                "it does not match your message"
            }
        });
        let replay = match &self.replay {
            ReplayInstruction::Finding(id) => format!("again: deadheat replay {store}{id}"),
            ReplayInstruction::Command(command) => format!("again: {command}"),
        };
        let output = self.output.iter().map(|line| format!("| {line}"));
        output
            .chain(matches.map(String::from))
            .chain((!self.is_repeated).then(|| "it was not reproduced by a second run".into()))
            .chain([replay])
            .try_for_each(|line| writeln!(out, "  {:16}{}", "", printable(&line)))
    }
}
